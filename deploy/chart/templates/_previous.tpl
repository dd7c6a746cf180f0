{{- /* For the rolling upgrade from chart 0.2. Prints the names of its pods that are left; nothing without a cluster. */}}
{{- define "yin.previousPods" }}
{{- range (lookup "v1" "Pod" .Release.Namespace "").items }}
{{- $isOurs := eq (dig "labels" "app.kubernetes.io/instance" "" .metadata) $.Release.Name }}
{{- if and $isOurs (dig "annotations" "checksum/config" "" .metadata) }}{{ .metadata.name }} {{ end }}
{{- end }}
{{- end }}

{{- /* Those pods could not mount their volumes again without their ConfigMap, so it stays as it is. */}}
{{- define "yin.previousConfig" }}
{{- $config := lookup "v1" "ConfigMap" .Release.Namespace (include "yin.name" .) }}
{{- if and (include "yin.previousPods" .) $config }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "yin.name" . }}
  labels:
    {{- include "yin.labels" . | nindent 4 }}
data: {{ toJson $config.data }}
{{- end }}
{{- end }}
