{{- /* Each node runs the pods of two DaemonSets, "node" and "mounts". Both hold the file descriptors of the node's
       FUSE mounts, so the mounts survive while either pod is replaced. */}}
{{- define "shoal.nodePod" -}}
{{ include "shoal.pod" (list . .Values.driver.node) }}
priorityClassName: {{ quote .Values.driver.node.priorityClassName }}
automountServiceAccountToken: false
hostNetwork: true
dnsPolicy: ClusterFirstWithHostNet
{{- end }}
{{- $driver := .Values.driver }}
{{- $kubelet := clean $driver.kubeletDir }}
{{- $plugin := printf "%s/plugins/%s" $kubelet $driver.name }}
{{- $state := printf "/run/shoal-csi/%s" $driver.name }}
{{- $self := list . "node" }}
apiVersion: apps/v1
kind: DaemonSet
metadata: {{- include "shoal.metadata" $self | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "shoal.labels" $self | nindent 6 }}
  template:
    metadata:
      labels: {{- include "shoal.labels" $self | nindent 8 }}
    spec:
      {{- include "shoal.nodePod" . | nindent 6 }}
      containers:
        - name: node
          {{- include "shoal.image" . | nindent 10 }}
          securityContext: {privileged: true}
          command:
            - shoal-csi
            - node
            - --node-id=$(NODE)
            - --name={{ $driver.name }}
            - "--kubelet-dir={{ $kubelet }}"
            - --state-dir={{ $state }}
          env:
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: SHOAL_KEY, value: /secret/key}  # for operators, who can run `shoal` here as root
          startupProbe:
            exec: {command: [shoal-csi, probe, --endpoint, "{{ $plugin }}/csi.sock"]}
            periodSeconds: 2
            timeoutSeconds: 15
            failureThreshold: 60
          livenessProbe:
            exec: {command: [shoal-csi, probe, --endpoint, "{{ $plugin }}/csi.sock"]}
            periodSeconds: 30
            timeoutSeconds: 15
          resources: {{ toJson $driver.node.resources }}
          volumeMounts:
            - {name: key, mountPath: /secret}
            - {name: pods, mountPath: "{{ $kubelet }}/pods", mountPropagation: Bidirectional}
            - {name: plugin, mountPath: "{{ $plugin }}"}
            - {name: registry, mountPath: "{{ $kubelet }}/plugins_registry"}
            - {name: state, mountPath: {{ $state }}, mountPropagation: Bidirectional}
      volumes:
        - name: key
          secret: {secretName: {{ include "shoal.driverSecret" . }}, defaultMode: 0400, items: [{key: key, path: key}]}
        - {name: pods, hostPath: {path: "{{ $kubelet }}/pods", type: Directory}}
        - {name: plugin, hostPath: {path: "{{ $plugin }}", type: DirectoryOrCreate}}
        - {name: registry, hostPath: {path: "{{ $kubelet }}/plugins_registry", type: Directory}}
        - {name: state, hostPath: {path: {{ $state }}, type: DirectoryOrCreate}}
---
{{- $self = list . "mounts" }}
apiVersion: apps/v1
kind: DaemonSet
metadata: {{- include "shoal.wireMetadata" $self | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "shoal.labels" $self | nindent 6 }}
  updateStrategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}  # the new pod takes the mounts from the old one
  template:
    metadata:
      labels: {{- include "shoal.labels" $self | nindent 8 }}
    spec:
      {{- include "shoal.nodePod" . | nindent 6 }}
      hostPID: true  # a mount reads its callers' groups from /proc
      terminationGracePeriodSeconds: 3600  # it serves until it has a successor, or no mounts
      containers:
        - name: mounts
          {{- include "shoal.image" . | nindent 10 }}
          securityContext: {privileged: true}
          command: [shoal-csi, supervisor, --state-dir={{ $state }}, --ready-file=/tmp/ready
            {{- if $driver.node.cacheDir }}, --cache-dir=/cache{{ end }}]
          readinessProbe:
            exec: {command: [test, -e, /tmp/ready]}
            timeoutSeconds: 10
          resources: {{ toJson $driver.node.mountResources }}
          volumeMounts:
            - {name: state, mountPath: {{ $state }}, mountPropagation: Bidirectional}
            {{- if $driver.node.cacheDir }}
            - {name: cache, mountPath: /cache}
            {{- end }}
      volumes:
        - {name: state, hostPath: {path: {{ $state }}, type: DirectoryOrCreate}}
        {{- with $driver.node.cacheDir }}
        - {name: cache, hostPath: {path: {{ quote . }}, type: DirectoryOrCreate}}
        {{- end }}
