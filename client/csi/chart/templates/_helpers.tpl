{{/* shoal.labels, shoal.metadata and shoal.account take (list $ COMPONENT), where COMPONENT is a name like "node". */}}
{{- define "shoal.labels" -}}
app.kubernetes.io/name: shoal
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "shoal.metadata" -}}
name: {{ (first .).Release.Name }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "shoal.labels" . | nindent 2 }}
{{- end }}

{{/* shoal.metadata with the wire version, for the workloads that checks.yaml looks at. */}}
{{- define "shoal.wireMetadata" -}}
{{ include "shoal.metadata" . }}
annotations: {shoal/wire-version: {{ quote (first .).Chart.Annotations.wireVersion }}}
{{- end }}

{{/* A ServiceAccount that is bound to the Role of the same name. */}}
{{- define "shoal.account" -}}
{{- $name := printf "%s-%s" (first .).Release.Name (last .) -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "shoal.metadata" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "shoal.metadata" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ (first .).Release.Namespace | quote }}}
{{- end }}

{{/* The fields that every pod spec has. Takes (list $ VALUES), where VALUES is the component's part of
     values.yaml. */}}
{{- define "shoal.pod" -}}
enableServiceLinks: false  # their variables would pass for Shoal's settings
imagePullSecrets: {{ toJson (first .).Values.imagePullSecrets }}
nodeSelector: {{ toJson (last .).nodeSelector }}
tolerations: {{ toJson (last .).tolerations }}
{{- end }}

{{- define "shoal.image" -}}
image: {{ quote .Values.image }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{- define "shoal.unprivileged" -}}
securityContext:
  runAsNonRoot: true
  runAsUser: 7600
  runAsGroup: 7600
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "shoal.driverSecret" -}}
{{ .Values.driver.secret | default (printf "%s-driver-key" .Release.Name) | quote }}
{{- end }}

{{- define "shoal.secretParameters" -}}
{{- range list "provisioner" "controller-expand" "node-publish" }}
csi.storage.k8s.io/{{ . }}-secret-name: {{ include "shoal.driverSecret" $ }}
csi.storage.k8s.io/{{ . }}-secret-namespace: {{ quote $.Release.Namespace }}
{{- end }}
{{- end }}

{{/* Yields "on" if volume snapshots are enabled, and otherwise nothing. */}}
{{- define "shoal.snapshots" -}}
{{- $wanted := toString .Values.driver.snapshots }}
{{- if or (eq $wanted "true") (and (eq $wanted "auto") (.Capabilities.APIVersions.Has "snapshot.storage.k8s.io/v1")) }}on{{ end }}
{{- end }}
