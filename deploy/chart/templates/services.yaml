# For clients: any ready pod, voter or learner.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "yin.name" . }}
  labels:
    {{- include "yin.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  # Keeps the clients' addresses, by which the nodes share out what they have.
  externalTrafficPolicy: Local
  {{- end }}
  selector:
    {{- include "yin.selector" . | nindent 4 }}
  ports:
    - { name: http, port: {{ .Values.service.port }}, targetPort: http }
---
# For the nodes: one name a pod. They need each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "yin.name" . }}-nodes
  labels:
    {{- include "yin.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "yin.selector" . | nindent 4 }}
  ports:
    - { name: cluster, port: 7001, protocol: UDP, targetPort: cluster }
    {{- if .Values.admin.existingSecret }}
    - { name: admin, port: 9180, targetPort: admin }
    {{- end }}
