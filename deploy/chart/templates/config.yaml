apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "yin.name" . }}
  labels:
    {{- include "yin.labels" . | nindent 4 }}
data:
  yin.toml: |
    {{- .Values.config | nindent 4 }}
