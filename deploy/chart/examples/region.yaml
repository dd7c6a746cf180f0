# One of several regions, each with a Kubernetes cluster of its own: all pods here have one zone. The learners have
# a fixed number, and pods that lost the majority get no requests. AWS gives them the keys of the bucket.
image:
  repository: registry.example/yin
s3:
  bucket: videos
  serviceAccount: yin-bucket
env:
  YIN_ZONE: tokyo
  YIN_PROFILE: wan
learners:
  enabled: true
  autoscaling:
    enabled: false
  replicas: 2
readyFor: writes
admin:
  existingSecret: yin-admin
