# Much load: five voters, and two to twenty learners that come and go. Clients reach the pods by a
# balancer of the cloud, which passes HTTPS on to them.
image:
  repository: registry.example/yin
  pullSecrets: [registry]
s3:
  bucket: videos
  existingSecret: yin-s3
voters:
  replicas: 5
  storage:
    size: 200Gi
    className: fast
  nodeSelector: { disk: nvme }
  tolerations:
    - { key: dedicated, operator: Equal, value: yin, effect: NoSchedule }
learners:
  enabled: true
  autoscaling:
    minReplicas: 2
    maxReplicas: 20
https:
  existingSecret: yin-tls
service:
  type: LoadBalancer
  port: 443
drainSeconds: 40
