{{- if .Values.ingress.enabled }}
{{- if not (contains "trusted_proxies" .Values.config) }}
{{- fail "With an Ingress, the nodes see only its addresses. Set `config` to \"[api]\\ntrusted_proxies = [...]\" with the network of the Ingress controller's pods. Otherwise one client's wrong passwords slow down all others." }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "yin.name" . }}
  labels:
    {{- include "yin.labels" . | nindent 4 }}
  {{- with .Values.ingress.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- with .Values.ingress.tlsSecret }}
  tls:
    - secretName: {{ . }}
      hosts: [{{ required "ingress.tlsSecret needs ingress.host" $.Values.ingress.host | quote }}]
  {{- end }}
  rules:
    - http:
        paths:
          - path: /
            pathType: Prefix
            backend: { service: { name: {{ include "yin.name" . }}, port: { name: http } } }
      {{- with .Values.ingress.host }}
      host: {{ . | quote }}
      {{- end }}
{{- end }}
