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
  {{- end }}
  serviceName: {{ include "yin.name" . }}-nodes
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  selector:
    matchLabels: {{ include "yin.pods" (dict "root" . "role" "learner") }}
  template:
    {{- include "yin.pod" (dict "root" . "role" "learner" "pods" .Values.learners) | nindent 4 }}
{{- end }}
