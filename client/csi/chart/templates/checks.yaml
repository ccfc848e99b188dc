{{- /* Rejects invalid values that the chart's JSON schema can't detect, or can't explain in its error message. */}}
{{- $cluster := .Values.cluster }}
{{- if not .Values.image }}
  {{- fail "image is missing: build the Containerfile, push the image, and add --set image=REGISTRY/shoal:TAG" }}
{{- end }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,39}$" .Release.Name) }}
  {{- fail "the release's name becomes part of host names: use a letter, then at most 39 letters, digits and hyphens" }}
{{- end }}
{{- if not (or $cluster.enabled .Values.driver.secret) }}
  {{- fail "the driver has no servers: add --set cluster.enabled=true to install them, or --set driver.secret=NAME to use existing ones" }}
{{- end }}
{{- if $cluster.enabled }}
  {{- if .Values.driver.secret }}
    {{- fail "driver.secret is for servers that run elsewhere: set either that or cluster.enabled" }}
  {{- end }}
  {{- if gt (int $cluster.copies) (int $cluster.chunkserver.replicas) }}
    {{- fail "cluster.copies exceeds cluster.chunkserver.replicas: each copy needs a chunkserver of its own" }}
  {{- end }}
  {{- range $kind := list "metaserver" "chunkserver" }}
    {{- $server := get $cluster $kind }}
    {{- $isOwn := or (eq $server.storageClass $.Release.Name) (and $.Values.storageClass.default (not $server.storageClass)) }}
    {{- if and $.Values.storageClass.create $isOwn }}
      {{- fail (printf "the servers would keep their data on Shoal itself: name another class in cluster.%s.storageClass" $kind) }}
    {{- end }}
    {{- range list "advertise" "backup" "daemon" "data" "etcd-data" "host" "http" "join" "key" "listen" "mark-dir" "meta" "name" "replicas" }}
      {{- if hasKey $server.settings . }}
        {{- fail (printf "cluster.%s.settings.%s is set by the chart: remove it" $kind .) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- /* Servers would refuse the running mounts of another wire version, which would lose their buffered writes. */}}
{{- range $component, $kind := dict "mounts" "DaemonSet" "metaserver" "StatefulSet" "chunkserver" "StatefulSet" }}
  {{- with lookup "apps/v1" $kind $.Release.Namespace (printf "%s-%s" $.Release.Name $component) }}
    {{- $found := dig "metadata" "annotations" "shoal/wire-version" "1" . }}
    {{- if ne $found $.Chart.Annotations.wireVersion }}
      {{- fail (printf "the %s %s has wire version %s, and can't work with this chart's, which is %s: stop the pods that use volumes and then Shoal, as 'To another wire version' in docs/admin/kubernetes.md says" $kind .metadata.name $found $.Chart.Annotations.wireVersion) }}
    {{- end }}
  {{- end }}
{{- end }}
