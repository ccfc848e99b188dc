{{- $self := list . "controller" }}
{{- $values := .Values.driver.controller }}
{{- $sidecars := dict "provisioner" "--extra-create-metadata" "resizer" "--handle-volume-inuse-error=false" }}
{{- if include "shoal.snapshots" . }}{{ $_ := set $sidecars "snapshotter" "--feature-gates=CSIVolumeGroupSnapshot=false" }}{{ end }}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "shoal.metadata" $self | nindent 2 }}
spec:
  replicas: {{ $values.replicas }}
  selector:
    matchLabels: {{- include "shoal.labels" $self | nindent 6 }}
  template:
    metadata:
      labels: {{- include "shoal.labels" $self | nindent 8 }}
    spec:
      {{- include "shoal.pod" (list . $values) | nindent 6 }}
      serviceAccountName: {{ .Release.Name }}-controller
      containers:
        - name: controller
          {{- include "shoal.image" . | nindent 10 }}
          {{- include "shoal.unprivileged" . | nindent 10 }}
          command: [shoal-csi, controller, --endpoint, /csi/csi.sock, --name, {{ quote .Values.driver.name }}]
          livenessProbe:
            exec: {command: [shoal-csi, probe, --endpoint, /csi/csi.sock]}
            periodSeconds: 30
            timeoutSeconds: 15
          resources: {{ toJson $values.resources }}
          volumeMounts: [{name: socket, mountPath: /csi}]
        {{- range $name, $flag := $sidecars }}
        - name: {{ $name }}
          image: {{ get $.Values.driver.sidecars $name | quote }}
          {{- include "shoal.unprivileged" $ | nindent 10 }}
          args: [--csi-address=/csi/csi.sock, --timeout=60s, --leader-election, {{ $flag }}]
          resources: {{ toJson $values.resources }}
          volumeMounts: [{name: socket, mountPath: /csi}]
        {{- end }}
      volumes:
        - {name: socket, emptyDir: {}}
