# The hat that `hatrack build` takes by default.
#
#   hatrack person add NAME --wear builder
#   hatrack build -t app:1.4 .
apiVersion: society.zeta.io/v1alpha1
kind: Hat
metadata:
  name: builder
spec:
  description: Builds images into images/builder of the registry.
  termSeconds: 7200
  throttles:
    warmupSeconds: 0
    cooldownSeconds: 0
  run:
    build: true
    images: [registry.society-registry.svc:5000/golden/runner:latest]
    sizes:
      - {name: small, cpu: 2, memory: 4Gi, disk: 20Gi}
      - {name: medium, cpu: 4, memory: 8Gi, disk: 40Gi}
      - {name: large, cpu: 8, memory: 16Gi, disk: 80Gi}
      - {name: huge, cpu: 16, memory: 32Gi, disk: 160Gi}
