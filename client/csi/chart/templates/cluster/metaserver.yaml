{{- if .Values.cluster.enabled }}
{{- $self := list . "metaserver" }}
{{- $backup := .Values.cluster.metaserver.backupClaim }}
{{ include "shoal.serviceAndBudget" $self }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "shoal.wireMetadata" $self | nindent 2 }}
spec:
  replicas: 3
  {{- include "shoal.serverSet" $self | nindent 2 }}
  template:
    metadata:
      labels: {{- include "shoal.labels" $self | nindent 8 }}
      annotations: {kubectl.kubernetes.io/default-container: metaserver}
    spec:
      {{- include "shoal.serverPod" $self | nindent 6 }}
      initContainers:
        - name: etcd
          restartPolicy: Always  # a sidecar stops last, and the metaserver needs it to hand over
          {{- include "shoal.image" . | nindent 10 }}
          {{- include "shoal.unprivileged" . | nindent 10 }}
          command: [shoal-etcd]
          resources: {requests: {cpu: 10m, memory: 64Mi}}
          volumeMounts: [{name: data, mountPath: /var/lib/shoal}]
      containers:
        - name: metaserver
          command:
            - bash
            - /scripts/start-metaserver.sh
            - {{ include "shoal.metaservers" . }}
            - --replicas={{ .Values.cluster.copies }}
            {{- if $backup }}
            - --backup=/backup
            {{- end }}
          {{- include "shoal.serverContainer" $self | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/shoal}
            - {name: key, mountPath: /etc/shoal}
            - {name: founding, mountPath: /founding}
            - {name: scripts, mountPath: /scripts}
            - {name: tmp, mountPath: /tmp}
            {{- if $backup }}
            - {name: backup, mountPath: /backup}
            {{- end }}
      volumes:
        - {name: key, secret: {secretName: {{ .Release.Name }}-cluster-key, defaultMode: 0440}}
        - {name: founding, configMap: {name: {{ .Release.Name }}-founding}}
        - {name: scripts, configMap: {name: {{ .Release.Name }}-setup}}
        - {name: tmp, emptyDir: {}}
        {{- if $backup }}
        - {name: backup, persistentVolumeClaim: {claimName: {{ quote $backup }}}}
        {{- end }}
{{- end }}
