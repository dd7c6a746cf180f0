# Prometheus of deploy/compose.yaml: it reads all three nodes and checks the alerts.
global:
  scrape_interval: 15s
rule_files: [/etc/prometheus/yin-alerts.yaml]
scrape_configs:
  - job_name: yin    # the alerts expect this name
    authorization: { credentials_file: /run/yin-admin/token }
    static_configs:
      - targets: ["node1:9180", "node2:9180", "node3:9180"]
