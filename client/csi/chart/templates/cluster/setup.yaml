{{- if .Values.cluster.enabled }}
{{- $self := list . "setup" }}
{{- $name := .Release.Name }}
{{ include "shoal.account" $self }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "shoal.metadata" $self | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [secrets, configmaps], verbs: [create]}
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ $name }}-cluster-key, {{ $name }}-driver-key], verbs: [get]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-founding], verbs: [update]}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "shoal.metadata" $self | nindent 2 }}
data: {{- (.Files.Glob "scripts/*").AsConfig | nindent 2 }}
---
# Not a hook: `helm install --wait` would run that only when the servers are ready, and they wait for it.
apiVersion: batch/v1
kind: Job
metadata:
  # A Job can't be changed, so each upgrade has a new one.
  name: {{ $name }}-setup-{{ list .Values .Chart.Version .Release.Revision | toJson | sha256sum | trunc 8 }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "shoal.labels" $self | nindent 4 }}
spec:
  backoffLimit: 100
  template:
    metadata:
      labels: {{- include "shoal.labels" $self | nindent 8 }}
    spec:
      {{- include "shoal.pod" (list . .Values.cluster.metaserver) | nindent 6 }}
      serviceAccountName: {{ $name }}-setup
      restartPolicy: OnFailure
      containers:
        - name: setup
          {{- include "shoal.image" . | nindent 10 }}
          {{- include "shoal.unprivileged" . | nindent 10 }}
          command: [bash, /scripts/setup.sh, {{ quote $name }}, {{ include "shoal.metaservers" . | quote }}]
          resources: {requests: {cpu: 10m, memory: 32Mi}}
          volumeMounts:
            - {name: scripts, mountPath: /scripts}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: scripts, configMap: {name: {{ $name }}-setup}}
        - {name: tmp, emptyDir: {medium: Memory}}
{{- end }}
