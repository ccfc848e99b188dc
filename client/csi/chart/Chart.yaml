apiVersion: v2
name: shoal
description: The CSI driver of the Shoal file system and, optionally, its servers
version: 0.6.0
annotations:
  wireVersion: "2"
kubeVersion: ">=1.29.0-0"  # the metaservers' pods run etcd as a native sidecar container
