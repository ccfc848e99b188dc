{{/* Templates that metaservers and chunkservers share. They take (list $ KIND), where KIND is "metaserver" or
     "chunkserver". Only shoal.metaservers takes just $. */}}

{{/* The DNS domain of the pods of one kind of server. A pod's full name is POD.DOMAIN. */}}
{{- define "shoal.domain" -}}
{{- $ := first . -}}
{{ $.Release.Name }}-{{ last . }}.{{ $.Release.Namespace }}.svc.{{ $.Values.cluster.domain }}
{{- end }}

{{- define "shoal.port" }}{{ eq (last .) "metaserver" | ternary 7600 7610 }}{{ end }}

{{- define "shoal.serviceAndBudget" -}}
apiVersion: v1
kind: Service
metadata: {{- include "shoal.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # a server gets ready only when the others reach it
  selector: {{- include "shoal.labels" . | nindent 4 }}
  ports:
    - {name: rpc, port: {{ include "shoal.port" . }}}
    - {name: http, port: {{ include "shoal.port" . | add1 }}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "shoal.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "shoal.labels" . | nindent 6 }}
{{- end }}

{{- define "shoal.serverSet" -}}
{{- $values := get (first .).Values.cluster (last .) -}}
serviceName: {{ (first .).Release.Name }}-{{ last . }}
podManagementPolicy: Parallel  # after a full stop, no metaserver gets ready alone
selector:
  matchLabels: {{- include "shoal.labels" . | nindent 4 }}
volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: {{ $values.size }}}}
      {{- with $values.storageClass }}
      storageClassName: {{ quote . }}
      {{- end }}
{{- end }}

{{- define "shoal.serverPod" -}}
{{- $ := first . -}}
{{ include "shoal.pod" (list $ (get $.Values.cluster (last .))) }}
automountServiceAccountToken: false
terminationGracePeriodSeconds: 120
securityContext: {fsGroup: 7600, fsGroupChangePolicy: OnRootMismatch}
{{- if $.Values.cluster.spread }}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{- include "shoal.labels" . | nindent 12 }}
{{- end }}
{{- end }}

{{- define "shoal.serverContainer" -}}
{{- $ := first . -}}
{{- $values := get $.Values.cluster (last .) -}}
{{- $http := include "shoal.port" . | add1 -}}
{{ include "shoal.image" $ }}
{{ include "shoal.unprivileged" $ }}
env:
  - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
args:
  - --name=$(POD)
  - --advertise=$(POD).{{ include "shoal.domain" . }}
  - --http=[::]:{{ $http }}
  {{- range $name, $value := $values.settings }}
  - {{ printf "--%s=%s" $name (kindIs "string" $value | ternary $value (toJson $value)) | quote }}
  {{- end }}
ports:
  - {name: rpc, containerPort: {{ include "shoal.port" . }}}
  - {name: http, containerPort: {{ $http }}}
# A start may wait for other servers, or for an operator who restores a backup. Killing it would help neither.
startupProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 1000000}
livenessProbe: {httpGet: {path: /livez, port: http}, timeoutSeconds: 10, failureThreshold: 6}
readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2, timeoutSeconds: 5}
resources: {{ toJson $values.resources }}
{{- end }}

{{- define "shoal.metaservers" -}}
{{- range until 3 }}{{ if . }},{{ end }}{{ $.Release.Name }}-metaserver-{{ . }}.{{ include "shoal.domain" (list $ "metaserver") }}{{ end }}
{{- end }}
