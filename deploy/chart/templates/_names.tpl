{{- /* Names and labels. A StatefulSet's selector can never be changed, so it has no version. */}}
{{- define "yin.name" -}}
{{- if contains "yin" .Release.Name }}{{ .Release.Name }}{{ else }}{{ .Release.Name }}-yin{{ end }}
{{- end }}

{{- define "yin.selector" -}}
app.kubernetes.io/name: yin
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "yin.labels" -}}
{{ include "yin.selector" . }}
app.kubernetes.io/version: {{ .Values.image.tag | default .Chart.AppVersion | splitList "@" | first | trunc 63 | trimAll "._-" | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{- /* The labels of the pods of one set, on one line. */}}
{{- define "yin.pods" -}}
{ app.kubernetes.io/name: yin, app.kubernetes.io/instance: {{ .root.Release.Name }}, app.kubernetes.io/component: {{ .role }} }
{{- end }}
