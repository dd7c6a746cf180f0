{{- if and .Values.learners.enabled .Values.learners.autoscaling.enabled }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ include "yin.name" . }}-learner
  labels:
    {{- include "yin.labels" . | nindent 4 }}
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: StatefulSet, name: {{ include "yin.name" . }}-learner }
  minReplicas: {{ .Values.learners.autoscaling.minReplicas }}
  maxReplicas: {{ .Values.learners.autoscaling.maxReplicas }}
  metrics:
    - type: ContainerResource
      containerResource:
        name: cpu
        container: yin
        target: { type: Utilization, averageUtilization: {{ .Values.learners.autoscaling.targetCPU }} }
  behavior:
    # A new learner copies all data first, so do not remove one for a short break.
    scaleDown:
      stabilizationWindowSeconds: 900
{{- end }}
