{{- include "yin.checks" . -}}
# Kubernetes never allows to change the selector, serviceName, podManagementPolicy and volumeClaimTemplates.
# deploy/chart/check.py compares them with those of the first version.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "yin.name" . }}
  labels:
    {{- include "yin.labels" . | nindent 4 }}
    app.kubernetes.io/component: voter
spec:
  replicas: {{ .Values.voters.replicas }}
  serviceName: {{ include "yin.name" . }}-nodes
  # All at once after a power cut, because the first pod alone is never ready. Upgrades go one by one all the same.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  # Give load balancers time to find a pod before the next one stops.
  minReadySeconds: 10
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector:
    matchLabels: {{ include "yin.pods" (dict "root" . "role" "voter") }}
  template:
    {{- include "yin.pod" (dict "root" . "role" "voter" "pods" .Values.voters) | nindent 4 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.voters.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.voters.storage.size }} } }
{{- include "yin.previousConfig" . }}
