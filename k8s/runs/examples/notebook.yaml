# A hat for small work, which shares a GPU with others. Name your own images, then:
#
#   hatrack person add NAME --wear notebook
#   hatrack run notebook -it --port 8888 -- jupyter lab
apiVersion: society.zeta.io/v1alpha1
kind: Hat
metadata:
  name: notebook
spec:
  description: Runs a notebook on 8 GiB of a GPU.
  requirements:
    devices:
      - name: gpu
        class: gpu
        share: 8Gi
  termSeconds: 14400
  run:
    images:
      - registry.example.org/ml/jupyter:1
      - registry.example.org/ml/*
    sizes:
      - {name: small, cpu: 2, memory: 8Gi, disk: 20Gi}
    exec: true
