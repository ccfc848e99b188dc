apiVersion: v1
kind: PersistentVolume
metadata:
  name: datasets
spec:
  accessModes: [ReadWriteMany]
  capacity: {storage: 1Ti}
  claimRef: {name: datasets, namespace: default}
  csi:
    driver: csi.shoal
    volumeHandle: datasets  # any unique name
    volumeAttributes: {path: /datasets}  # below the key's root
    nodePublishSecretRef: {name: shoal-driver-key, namespace: shoal}  # or the Secret of driver.secret
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: datasets
  namespace: default
spec:
  storageClassName: ""
  volumeName: datasets
  accessModes: [ReadWriteMany]
  resources: {requests: {storage: 1Ti}}
