{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "yin.name" . }}
  labels:
    {{- include "yin.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "yin.selector" . | nindent 6 }}
  # Outgoing connections stay free: the bucket may be anywhere.
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: http }]
      {{- with .Values.networkPolicy.clients }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    # The readiness probe asks the other pods over HTTP.
    - ports: [{ port: cluster, protocol: UDP }, { port: http }]
      from:
        - podSelector:
            matchLabels:
              {{- include "yin.selector" . | nindent 14 }}
    {{- if .Values.admin.existingSecret }}
    - ports: [{ port: admin }]
      {{- with .Values.networkPolicy.monitoring }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
{{- end }}
