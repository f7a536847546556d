# A hat for inference on a Hailo, such as the AI HAT+ of a Raspberry Pi. The image must be built for the machine's architecture, and have
# HailoRT in the version of its driver.
#
#   hatrack person add NAME --wear vision
#   hatrack run vision --image detect:3 -- ./detect
apiVersion: society.zeta.io/v1alpha1
kind: Hat
metadata:
  name: vision
spec:
  description: Runs inference on a Hailo.
  requirements:
    devices:
      - name: hailo
        class: accelerator
        selectors:
          - has(device.attributes.vendor) && device.attributes.vendor == 'hailo'
  termSeconds: 3600
  throttles:
    warmupSeconds: 0
    cooldownSeconds: 0
  run:
    images:
      - registry.example.org/vision/detect:3
      - registry.example.org/vision/*
    sizes:
      - {name: small, cpu: 2, memory: 2Gi}
