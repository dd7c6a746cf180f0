# One node on a laptop's Kubernetes, with an S3 server of its own. Its loss stops everything.
image:
  repository: yin
  tag: latest
  pullPolicy: Never
s3:
  endpoint: http://minio.default.svc:9000
  pathStyle: true
  existingSecret: yin-s3
voters:
  replicas: 1
  storage:
    size: 2Gi
  resources:
    requests: { cpu: 100m, memory: 256Mi }
drainSeconds: 0
networkPolicy:
  enabled: false
