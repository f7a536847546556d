apiVersion: society.zeta.io/v1alpha1
kind: Hat
metadata:
  name: llm
spec:
  description: A language model on a GPU, with the API of OpenAI.
  authority: {}
  port: 8600
  requirements:
    devices:
      - name: gpu
        class: gpu
        selectors:
          - has(device.attributes.vendor) && device.attributes.vendor == 'nvidia'
  maxWearers: 1
  termSeconds: 7200
  succession:
    policy: Queue
  throttles:
    warmupSeconds: 0
    cooldownSeconds: 60
