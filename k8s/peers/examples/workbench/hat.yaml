apiVersion: society.zeta.io/v1alpha1
kind: Hat
metadata:
  name: workbench
spec:
  description: JupyterLab with a GPU and without a network. Its files end with the term.
  authority: {}
  port: 8601
  requirements:
    devices:
      - name: gpu
        class: gpu
        selectors:
          - has(device.attributes.vendor) && device.attributes.vendor == 'nvidia'
  maxWearers: 1
  termSeconds: 14400
  succession:
    policy: Queue
  throttles:
    warmupSeconds: 0
    cooldownSeconds: 60
