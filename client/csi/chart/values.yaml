# The manual is docs/admin/kubernetes.md.

# Required: the image that the Containerfile builds, such as registry.example.com/shoal:1.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

driver:
  # Each installation in a Kubernetes cluster needs a name of its own. Volumes record it, so it can't change.
  name: csi.shoal
  # For servers that run elsewhere: a Secret in this namespace, whose entry `key` is a key file.
  secret: ""
  # More such Secrets, for StorageClasses of your own.
  otherSecrets: []
  kubeletDir: /var/lib/kubelet
  # true, false, or auto: if Kubernetes has the VolumeSnapshot API.
  snapshots: auto
  controller:
    replicas: 1
    resources: {requests: {cpu: 10m, memory: 32Mi}}  # of each container
    nodeSelector: {kubernetes.io/os: linux}
    tolerations: []
  node:
    resources: {requests: {cpu: 10m, memory: 32Mi}}
    mountResources: {requests: {cpu: 100m, memory: 256Mi}}  # of all mounts of a node together
    # A directory on each node's local disk, for volumes with the mount option cache_size. Empty: no caches.
    cacheDir: ""
    priorityClassName: system-node-critical
    nodeSelector: {kubernetes.io/os: linux}
    tolerations: [{operator: Exists}]
  sidecars:
    provisioner: registry.k8s.io/sig-storage/csi-provisioner:v6.4.1
    resizer: registry.k8s.io/sig-storage/csi-resizer:v2.3.1
    snapshotter: registry.k8s.io/sig-storage/csi-snapshotter:v8.7.1

# The StorageClass and the VolumeSnapshotClass. Both have the name of the release.
storageClass:
  create: true
  default: false
  reclaimPolicy: Delete
  parameters: {}
  mountOptions: []

# Three metaservers and some chunkservers, inside Kubernetes.
cluster:
  enabled: false
  # false lets servers of one kind share a node. That is only for trying Shoal.
  spread: true
  # These two, and each storageClass and size, are fixed at the first installation.
  copies: 3
  domain: cluster.local
  metaserver:
    storageClass: ""  # best one of local disks; empty: the default class
    size: 10Gi
    # A ReadWriteMany claim, not on Shoal, for hourly backups of the metadata.
    backupClaim: ""
    settings: {}  # of docs/reference/settings.md, such as {cache: 2GiB}
    resources: {requests: {cpu: 100m, memory: 512Mi}}
    nodeSelector: {kubernetes.io/os: linux}
    tolerations: []
  chunkserver:
    replicas: 3
    storageClass: ""
    size: 100Gi
    settings: {}
    resources: {requests: {cpu: 100m, memory: 256Mi}}
    nodeSelector: {kubernetes.io/os: linux}
    tolerations: []

# S3 gateways, behind the Service RELEASE-s3.
s3:
  enabled: false
  replicas: 2
  size: 1Ti  # of the claim RELEASE-s3, which has all buckets
  claim: ""  # or an existing claim on Shoal, whose volume has the mount option nosymfollow
  tlsSecret: ""  # of the type kubernetes.io/tls; empty: plain HTTP
  domains: []  # such as s3.example.com, to serve each bucket at BUCKET.s3.example.com too
  resources: {requests: {cpu: 100m, memory: 256Mi}}
  nodeSelector: {kubernetes.io/os: linux}
  tolerations: []
