{{- if .Values.learners.enabled }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "yin.name" . }}-learner
  labels:
    {{- include "yin.labels" . | nindent 4 }}
    app.kubernetes.io/component: learner
spec:
  {{- if not .Values.learners.autoscaling.enabled }}
  replicas: {{ .Values.learners.replicas }}
  {{- else }}
  {{- /* Until the autoscaler has changed the number, Helm owns it, and omitting it would reset it to 1. */}}
  {{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (print (include "yin.name" .) "-learner") }}
  {{- if not (toJson .metadata.managedFields | contains `"subresource":"scale"`) }}
  replicas: {{ .spec.replicas }}
  {{- end }}
  {{- end }}
  {{- end }}
  serviceName: {{ include "yin.name" . }}-nodes
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  selector:
    matchLabels: {{ include "yin.pods" (dict "root" . "role" "learner") }}
  template:
    {{- include "yin.pod" (dict "root" . "role" "learner" "pods" .Values.learners) | nindent 4 }}
{{- end }}
