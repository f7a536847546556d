# A volume without node affinity is the same path on each node. Nothing enforces its capacity: the store measures the disk itself.
apiVersion: v1
kind: PersistentVolume
metadata:
  name: hatrack-store
  annotations:
    argocd.argoproj.io/sync-wave: "3"
spec:
  capacity:
    storage: 1Gi
  accessModes: [ReadWriteMany]
  storageClassName: ""
  claimRef:
    namespace: society-store
    name: hatrack-store
  hostPath:
    path: /var/lib/hatrack-store
    type: DirectoryOrCreate
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: hatrack-store
  namespace: society-store
  annotations:
    argocd.argoproj.io/sync-wave: "3"
spec:
  accessModes: [ReadWriteMany]
  storageClassName: ""
  volumeName: hatrack-store
  resources:
    requests:
      storage: 1Gi
---
# The part that runs mount. A pod waits until the store of its node has created it.
apiVersion: v1
kind: PersistentVolume
metadata:
  name: hatrack-store-runs
  annotations:
    argocd.argoproj.io/sync-wave: "3"
spec:
  capacity:
    storage: 1Gi
  accessModes: [ReadWriteMany]
  storageClassName: ""
  claimRef:
    namespace: society-runs
    name: hatrack-store
  hostPath:
    path: /var/lib/hatrack-store/volume
    type: Directory
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: hatrack-store
  namespace: society-runs
  annotations:
    argocd.argoproj.io/sync-wave: "3"
spec:
  accessModes: [ReadWriteMany]
  storageClassName: ""
  volumeName: hatrack-store-runs
  resources:
    requests:
      storage: 1Gi
