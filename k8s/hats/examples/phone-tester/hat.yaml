apiVersion: society.zeta.io/v1alpha1
kind: Hat
metadata:
  name: phone-tester
spec:
  description: Tests apps on two phones.
  authority: {}
  requirements:
    node:
      - node.class == 'phone-orchestrator'
    devices:
      - name: phones
        class: phone
        count: 2
        # Unusable phones are never assigned. Phones that work with a defect are, unless a selector excludes them.
        selectors:
          - device.health.state == 'Ready'
  # `hatrack wear phone-tester -- COMMAND` and `hatrack adb` bring the phones to the wearer's computer: docs/phones.md.
  tunnel: true
  # The next wearer finds nothing of what the last one has installed, pushed or started.
  cleanPhones: true
  # A phone may take five minutes to reboot.
  deviceLoss:
    graceSeconds: 300
  # A plain unit supports only one wearer. docs/wearing.md has templates for a wearer on each pair of phones.
  maxWearers: 1
  throttles:
    warmupSeconds: 0
    cooldownSeconds: 0
