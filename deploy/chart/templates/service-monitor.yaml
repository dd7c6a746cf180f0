{{- if .Values.admin.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "yin.name" . }}
  labels:
    {{- include "yin.labels" . | nindent 4 }}
    {{- with .Values.admin.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "yin.selector" . | nindent 6 }}
      app.kubernetes.io/component: nodes
  endpoints:
    - port: admin
      interval: {{ .Values.admin.serviceMonitor.interval }}
      authorization:
        credentials:
          name: {{ required "admin.serviceMonitor needs admin.existingSecret: a Secret with the key `token`" .Values.admin.existingSecret }}
          key: token
      relabelings:
        # The alerts in deploy/monitoring expect this name.
        - { targetLabel: job, replacement: yin }
{{- end }}
