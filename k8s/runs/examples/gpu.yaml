# A hat for training on up to two GPUs of each of four machines. Name your own images, then:
#
#   hatrack person add NAME --wear trainer
#   hatrack run trainer --devices gpu=1 --output results -- python train.py
#   hatrack submit trainer --devices gpu=1 --requeue 8 -- python train.py
#   hatrack submit trainer --nodes 2 -- torchrun distributed.py
apiVersion: society.zeta.io/v1alpha1
kind: Hat
metadata:
  name: trainer
spec:
  description: Runs a training on up to two GPUs of each machine.
  requirements:
    devices:
      - name: gpu
        class: gpu
        count: 2
        selectors:
          - has(device.attributes.vendor) && device.attributes.vendor == 'nvidia'
  termSeconds: 28800
  throttles:
    warmupSeconds: 0
    cooldownSeconds: 0
  run:
    images:
      - registry.example.org/ml/torch:2
      - registry.example.org/ml/*
    # A machine with 32 threads and 128 GiB holds four small runs or two large ones. The rest is left for the system.
    sizes:
      - {name: small, cpu: 6, memory: 30Gi, disk: 50Gi}
      - {name: large, cpu: 12, memory: 60Gi, disk: 200Gi}
    # A command gets SIGTERM two minutes before the term ends, to save a checkpoint.
    stopSeconds: 120
    maxNodes: 4
    exec: true
    cache: Wearer
    # For a data set that all wearers read, create a PersistentVolumeClaim in society-runs and name it here.
    # datasets: [{name: imagenet, claim: imagenet}]
    # For files that outlast the kept results, create another. Each wearer gets its own folder of it as
    # /data. Runs go only to the machines that can mount it, so it needs the access mode ReadWriteMany for all of them to work at once.
    # volume: training
