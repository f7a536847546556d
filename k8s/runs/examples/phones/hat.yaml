# A hat for up to 20 phones, from a laptop or in a run. From this folder:
#
#   hatrack build -t adb:1 .
#   hatrack person add NAME --wear phone-tester
#   hatrack submit phone-tester --devices phones=20 -- ./shard-tests.sh app.apk tests.apk com.example.test/androidx.test.runner.AndroidJUnitRunner
#   hatrack submit phone-tester --devices phones=20 -- ./compute.sh primes.sh
apiVersion: society.zeta.io/v1alpha1
kind: Hat
metadata:
  name: phone-tester
spec:
  description: Tests apps or computes on up to 20 phones.
  requirements:
    devices:
      - {name: phones, class: phone, count: 20}
  tunnel: true
  cleanPhones: true
  # One phone that reboots or hangs does not end the work on the others.
  deviceLoss:
    continueWithRest: true
    graceSeconds: 300
  termSeconds: 28800
  throttles:
    warmupSeconds: 0
    cooldownSeconds: 0
  run:
    images:
      - registry.society-registry.svc:5000/images/builder/adb:1
      - registry.society-registry.svc:5000/images/builder/*
    sizes:
      - {name: small, cpu: 1, memory: 1Gi, disk: 10Gi}
