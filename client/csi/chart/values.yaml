# The manual is docs/admin/kubernetes.md.

# Required: the image that the Containerfile builds, such as registry.example.com/shoal:1.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

driver:
  # The CSI driver's name, which must differ for each installation of this chart in a Kubernetes cluster. Volumes record
  # it, so it can't be changed later.
  name: csi.shoal
  # To use Shoal servers that this chart does not install: the name of a Secret in this namespace, whose entry `key`
  # holds a Shoal key file.
  secret: ""
  # The names of further Secrets with Shoal keys that the driver may read, for StorageClasses that you define yourself.
  otherSecrets: []
  kubeletDir: /var/lib/kubelet
  # Whether to offer volume snapshots: true, false, or auto, which offers them if Kubernetes has the VolumeSnapshot API.
  snapshots: auto
  controller:
    replicas: 1
    resources: {requests: {cpu: 10m, memory: 32Mi}}  # for each container of the controller's pod
    nodeSelector: {kubernetes.io/os: linux}
    tolerations: []
  node:
    resources: {requests: {cpu: 10m, memory: 32Mi}}
    mountResources: {requests: {cpu: 100m, memory: 256Mi}}  # for the container that runs all Shoal mounts of a node
    # A directory on each node's local disk, in which volumes with the mount option cache_size cache their data. If this
    # is empty, they have no disk cache.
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

# Runs Shoal's servers inside Kubernetes, if enabled: three metaservers, and chunkserver.replicas chunkservers.
cluster:
  enabled: false
  # true puts servers of the same kind on different nodes. false lets them share a node, which is only for trying Shoal.
  spread: true
  # `copies` is the number of replicas of each chunk, and `domain` is Kubernetes' DNS domain. Both, and the servers'
  # `storageClass` and `size`, can't be changed after the first installation.
  copies: 3
  domain: cluster.local
  metaserver:
    storageClass: ""  # preferably a class of local disks; if empty, Kubernetes' default class
    size: 10Gi
    # The name of a ReadWriteMany claim for hourly backups of the metadata. Its volume must not be on Shoal.
    backupClaim: ""
    settings: {}  # server settings from docs/reference/settings.md, such as {cache: 2GiB}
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
  size: 1Ti  # the size of the claim RELEASE-s3, which holds all buckets
  claim: ""  # an existing claim on Shoal to use instead of RELEASE-s3; it needs the mount option nosymfollow
  tlsSecret: ""  # a Secret of the type kubernetes.io/tls, for HTTPS; if empty, the gateways serve plain HTTP
  domains: []  # such as s3.example.com, to serve each bucket at BUCKET.s3.example.com too
  resources: {requests: {cpu: 100m, memory: 256Mi}}
  nodeSelector: {kubernetes.io/os: linux}
  tolerations: []
