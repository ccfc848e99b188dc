{{- if .Values.cluster.enabled }}
{{- $self := list . "chunkserver" }}
{{ include "shoal.serviceAndBudget" $self }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "shoal.wireMetadata" $self | nindent 2 }}
spec:
  replicas: {{ .Values.cluster.chunkserver.replicas }}
  {{- include "shoal.serverSet" $self | nindent 2 }}
  template:
    metadata:
      labels: {{- include "shoal.labels" $self | nindent 8 }}
    spec:
      {{- include "shoal.serverPod" $self | nindent 6 }}
      containers:
        - name: chunkserver
          command: [shoal-chunkserver, --data=/var/lib/shoal, --host=$(NODE)]
          {{- include "shoal.serverContainer" $self | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/shoal}
            - {name: key, mountPath: /etc/shoal}
      volumes:
        - {name: key, secret: {secretName: {{ .Release.Name }}-cluster-key, defaultMode: 0440}}
{{- end }}
