# The settings of the chart. docs/guides/kubernetes.md has the commands. `image.repository` and `s3` have no useful defaults.

image:
  # Where you pushed the image of deploy/Dockerfile, for example registry.example/yin.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  # sha256:..., to pin the image. Takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

s3:
  # Leave `endpoint` empty for AWS. Nearly every other server needs `pathStyle: true`.
  endpoint: ""
  bucket: yin
  region: us-east-1
  pathStyle: false
  # Name of a Secret with the keys `access-key` and `secret-key`. The chart never creates or stores secrets.
  existingSecret: ""
  # On AWS, instead of the Secret: name of a ServiceAccount with a role for the bucket. The pods get temporary keys.
  serviceAccount: ""

# These pods have all data on disks of their own, and vote. They do not scale with the load: see
# docs/guides/kubernetes.md. Each needs a machine of its own.
voters:
  # 3 tolerate one failure, and 5 two. 1 is for a trial: its loss stops the cluster.
  replicas: 3
  storage:
    size: 20Gi
    # Default: the storage class of the Kubernetes cluster.
    className: ""
  resources:
    # No CPU limit: a throttled node appears dead to the others.
    requests: { cpu: 500m, memory: 1Gi }
    # The node's memory budget is three quarters of this limit. It transcodes with a limit of 854Mi or more.
    limits: { memory: 2Gi }
  nodeSelector: {}
  tolerations: []

# These pods only serve clients. They never vote, so they can come and go with the load. They have no volume:
# each copies all data when it starts.
learners:
  enabled: false
  autoscaling:
    enabled: true
    minReplicas: 1
    maxReplicas: 10
    # Percent of the requested CPU.
    targetCPU: 60
  # Only without autoscaling.
  replicas: 1
  # The maximum disk space of a learner.
  storageLimit: 20Gi
  resources:
    requests: { cpu: 500m, memory: 1Gi }
    # The node's memory budget is three quarters of this limit. It transcodes with a limit of 854Mi or more.
    limits: { memory: 2Gi }
  nodeSelector: {}
  tolerations: []

# How long a stopping pod still serves clients, until all balancers have noticed: 5 s are enough behind nginx,
# Azure's gateway needs 40.
drainSeconds: 15

# Loads the kernel module tcp_bbr on each pod's machine, with a privileged init container. Set it if `yin status` reports
# that the kernel refused BBR, and you cannot load the module in the machines' image.
loadBbr: false

# What makes a pod ready. `reads`: a pod without a quorum serves reads from its local data if no voter has one.
# `writes`: it gets no requests, so without a quorum no pod serves any request.
readyFor: reads

# More settings, in the form of deploy/yin.toml. The chart sets data, addresses, zone and bucket itself.
config: ""
#  [api]
#  trusted_proxies = ["10.0.0.0/8"]

# More environment variables, for example YIN_TRACE_ENDPOINT. They replace those that the chart sets.
env: {}

secrets:
  # Name of a Secret with further secrets, such as the mail password or the key that encrypts backups. Each of its keys
  # is a file in /run/yin/secrets. Name those files in `config`, whose text everybody sees who may list the pods.
  existingSecret: ""

# The service for clients. It sends each request to any ready pod.
service:
  type: ClusterIP
  port: 80
  annotations: {}

ingress:
  enabled: false
  className: ""
  host: ""
  # Name of a Secret with the certificate. Empty: plain HTTP.
  tlsSecret: ""
  # For nginx: no body size limit, and no request buffering. Other controllers ignore these.
  annotations:
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
    nginx.ingress.kubernetes.io/proxy-request-buffering: "off"

# HTTPS and HTTP/2 at the pods themselves, for clients that come without an Ingress. Then set `service.port: 443`.
https:
  # Name of a Secret of the type kubernetes.io/tls, for example one of cert-manager. The pods load renewed
  # certificates without a restart.
  existingSecret: ""

admin:
  # Name of a Secret with the key `token`. With it, the pods open the admin port, where Prometheus reads metrics.
  existingSecret: ""
  # Needs the Prometheus Operator.
  serviceMonitor:
    enabled: false
    interval: 15s
    # Labels by which your Prometheus finds it.
    labels: {}

# Lets only the cluster's own pods reach the port between nodes.
networkPolicy:
  enabled: true
  # Peers that may reach the HTTP port, and the admin port (`from` of a NetworkPolicy). Empty: all.
  clients: []
  monitoring: []
