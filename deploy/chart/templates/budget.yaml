# Maintenance of machines may stop one pod of each set at a time.
{{- range $role := .Values.learners.enabled | ternary (list "voter" "learner") (list "voter") }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "yin.name" $ }}-{{ $role }}
  labels:
    {{- include "yin.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "yin.pods" (dict "root" $ "role" $role) }}
{{- end }}
