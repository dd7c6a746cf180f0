# Clients come through nginx, with HTTPS. Prometheus reads the metrics, and Jaeger gets traces.
# Install the Prometheus Operator first: it defines the ServiceMonitor.
image:
  repository: registry.example/yin
s3:
  bucket: videos
  region: eu-central-1
  existingSecret: yin-s3
config: |
  [api]
  # The network of the Ingress controller's pods.
  trusted_proxies = ["10.0.0.0/8"]
  [backup]
  key_file = "/run/yin/secrets/backup.key"
secrets:
  existingSecret: yin-secrets
env:
  YIN_PUBLIC_URL: https://yin.example
  YIN_TRACE_ENDPOINT: http://jaeger.monitoring.svc:4318
ingress:
  enabled: true
  className: nginx
  host: yin.example
  tlsSecret: yin-tls
admin:
  existingSecret: yin-admin
  serviceMonitor:
    enabled: true
    labels: { release: prometheus }
networkPolicy:
  clients:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: ingress-nginx } }
  monitoring:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
