apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: {{ quote .Values.driver.name }}
  labels: {{- include "shoal.labels" (list . "driver") | nindent 4 }}
spec:
  attachRequired: false
  requiresRepublish: true  # so that renewed keys reach running mounts
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
{{- $class := .Values.storageClass }}
{{- if $class.create }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ quote .Release.Name }}
  labels: {{- include "shoal.labels" (list . "driver") | nindent 4 }}
  annotations:
    storageclass.kubernetes.io/is-default-class: {{ quote $class.default }}
provisioner: {{ quote .Values.driver.name }}
allowVolumeExpansion: true
reclaimPolicy: {{ $class.reclaimPolicy }}
mountOptions: {{ toJson $class.mountOptions }}
parameters:
  {{- include "shoal.secretParameters" . | trim | nindent 2 }}
  {{- with $class.parameters }}{{ toYaml . | nindent 2 }}{{ end }}
{{- if include "shoal.snapshots" . }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ quote .Release.Name }}
  labels: {{- include "shoal.labels" (list . "driver") | nindent 4 }}
  annotations:
    snapshot.storage.kubernetes.io/is-default-class: "true"  # for this driver's volumes only
driver: {{ quote .Values.driver.name }}
deletionPolicy: {{ $class.reclaimPolicy }}
parameters:
  csi.storage.k8s.io/snapshotter-secret-name: {{ include "shoal.driverSecret" . }}
  csi.storage.k8s.io/snapshotter-secret-namespace: {{ quote .Release.Namespace }}
{{- end }}
{{- end }}
