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
    volumeAttributes: {path: /datasets}  # an existing directory, relative to the root of the driver's key
    # The Secret with the driver's Shoal key. If you have set the chart's value driver.secret, name that Secret here.
    nodePublishSecretRef: {name: shoal-driver-key, namespace: shoal}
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
