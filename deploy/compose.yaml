# Three nodes, an S3 server, Prometheus and Jaeger on one machine. From the repository's root:
#
#   deploy/compose.sh                      starts them, and upgrades them one after the other
#   deploy/compose.sh --profile grafana    with Grafana and the dashboards, too
#
# Nodes: http://localhost:8080, :8081, :8082. Prometheus: :9090, Jaeger: :16686, Grafana: :3000. The page for
# operators: :9180, with the password that `docker exec yin-node1-1 cat /run/yin-admin/token` prints. The S3 server is
# the one in the binary, which is meant for a single machine. In production set another one (YIN_S3_ENDPOINT) and
# remove the service `s3`.
name: yin

x-node: &node
  image: yin
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  restart: unless-stopped
  # A stopping node hands over leadership (5 s), and finishes running uploads (30 s).
  stop_grace_period: 60s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: ["/tmp"]
  ulimits:
    nofile: 65536

x-s3-keys: &s3-keys
  YIN_S3_ACCESS_KEY: ${YIN_S3_ACCESS_KEY:?choose an access key}
  YIN_S3_SECRET_KEY: ${YIN_S3_SECRET_KEY:?choose a secret key}

x-node-environment: &node-environment
  <<: *s3-keys
  # For each node. The default budget assumes that a node has the machine to itself.
  YIN_MEMORY_BYTES: ${YIN_MEMORY_BYTES:-1073741824}
  YIN_TOKEN_FILE: /run/yin-join/token
  YIN_ADMIN_LISTEN: 0.0.0.0:9180
  YIN_ADMIN_TOKEN_FILE: /run/yin-admin/token
  YIN_TRACE_ENDPOINT: http://jaeger:4318

x-healthy-node: &healthy-node
  interval: 2s
  timeout: 3s
  start_period: 30s
  retries: 15
  test: ["CMD", "yin", "status", "--ready"]

services:
  s3:
    <<: *node
    environment: *s3-keys
    command: [dev, s3, --listen, "0.0.0.0:9000", --dir, /var/lib/yin-s3, --bucket, yin]
    healthcheck:
      # Any HTTP answer is enough. The server refuses an unsigned request, but it answers.
      test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/9000"]
      interval: 2s
      timeout: 3s
      retries: 15
    volumes: ["s3:/var/lib/yin-s3"]
    networks:
      cluster: { ipv4_address: 172.30.77.10 }

  # Creates the cluster if no node has data, and stores the join token. With it, each node whose volume was emptied
  # joins again, also years later. Also creates the admin token, with which Prometheus reads the metrics.
  init:
    <<: *node
    restart: "no"
    environment: {}
    healthcheck: { disable: true }
    entrypoint: ["/bin/bash", "-euc"]
    command:
      - |
        if [ -e /var/lib/yin/identity.json ] || [ -e /node2/identity.json ] || [ -e /node3/identity.json ]; then
          [ -s /run/yin-join/token ] || echo "The join token is missing. deploy/compose.sh creates a new one." >&2
        elif [ -s /run/yin-join/token ]; then
          echo "All nodes have lost their data. Restore a backup, or start over: docker compose down --volumes" >&2
          exit 1
        else
          yin init --zone one --uses 1000000 --ttl-hours 876000 > /run/yin-join/token.new
          mv /run/yin-join/token.new /run/yin-join/token
        fi
        if [ ! -s /run/yin-admin/token ]; then
          head -c 32 /dev/urandom | od -An -v -tx1 | tr -d ' \n' > /run/yin-admin/token.new
          mv /run/yin-admin/token.new /run/yin-admin/token
        fi
        echo ok
    volumes:
      - node1:/var/lib/yin
      - join:/run/yin-join
      - admin:/run/yin-admin
      - { type: volume, source: node2, target: /node2, read_only: true, volume: { nocopy: true } }
      - { type: volume, source: node3, target: /node3, read_only: true, volume: { nocopy: true } }
    network_mode: none

  node1:
    <<: *node
    environment: *node-environment
    depends_on:
      init: { condition: service_completed_successfully }
      s3: { condition: service_healthy }
    command: &serve
      - serve
      - --data=/var/lib/yin
      - --http-listen=0.0.0.0:8080
      - --cluster-listen=172.30.77.11:7001
      - --s3-endpoint=http://172.30.77.10:9000
      - --s3-bucket=yin
      - --s3-path-style
      - --zone=one
      - --join=172.30.77.12:7001,172.30.77.13:7001
    healthcheck: *healthy-node
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:9180:9180"]
    volumes: ["node1:/var/lib/yin", "join:/run/yin-join", "admin:/run/yin-admin:ro"]
    networks:
      cluster: { ipv4_address: 172.30.77.11 }

  node2:
    <<: *node
    environment: *node-environment
    depends_on: &after-node1
      # Not `service_healthy`: after a stop of all nodes, the first one is healthy only with another one.
      node1: { condition: service_started }
    command:
      - serve
      - --data=/var/lib/yin
      - --http-listen=0.0.0.0:8080
      - --cluster-listen=172.30.77.12:7001
      - --s3-endpoint=http://172.30.77.10:9000
      - --s3-bucket=yin
      - --s3-path-style
      - --zone=two
      - --join=172.30.77.11:7001,172.30.77.13:7001
    healthcheck: *healthy-node
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["node2:/var/lib/yin", "join:/run/yin-join:ro", "admin:/run/yin-admin:ro"]
    networks:
      cluster: { ipv4_address: 172.30.77.12 }

  node3:
    <<: *node
    environment: *node-environment
    depends_on: *after-node1
    command:
      - serve
      - --data=/var/lib/yin
      - --http-listen=0.0.0.0:8080
      - --cluster-listen=172.30.77.13:7001
      - --s3-endpoint=http://172.30.77.10:9000
      - --s3-bucket=yin
      - --s3-path-style
      - --zone=three
      - --join=172.30.77.11:7001,172.30.77.12:7001
    healthcheck: *healthy-node
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["node3:/var/lib/yin", "join:/run/yin-join:ro", "admin:/run/yin-admin:ro"]
    networks:
      cluster: { ipv4_address: 172.30.77.13 }

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    depends_on:
      init: { condition: service_completed_successfully }
    command:
      - --config.file=/etc/prometheus/prometheus.yaml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=30d
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./monitoring/compose/prometheus.yaml:/etc/prometheus/prometheus.yaml:ro
      - ./monitoring/alerts.yaml:/etc/prometheus/yin-alerts.yaml:ro
      - admin:/run/yin-admin:ro
      - prometheus:/prometheus
    networks: [cluster]

  # Keeps the newest traces in memory.
  jaeger:
    image: jaegertracing/jaeger:2.14.0
    restart: unless-stopped
    environment: { JAEGER_LISTEN_HOST: 0.0.0.0 }
    ports: ["127.0.0.1:16686:16686"]
    networks: [cluster]

  grafana:
    image: grafana/grafana:12.3.0
    profiles: [grafana]
    restart: unless-stopped
    environment:
      # Only this machine reaches the port, so a page needs no login.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/yin-dashboards/overview.json
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./monitoring/compose/grafana-sources.yaml:/etc/grafana/provisioning/datasources/yin.yaml:ro
      - ./monitoring/compose/grafana-dashboards.yaml:/etc/grafana/provisioning/dashboards/yin.yaml:ro
      - ./monitoring/dashboards:/etc/yin-dashboards:ro
    networks: [cluster]

volumes:
  s3: {}
  node1: {}
  node2: {}
  node3: {}
  join: {}
  admin: {}
  prometheus: {}

networks:
  cluster:
    ipam:
      config:
        - subnet: 172.30.77.0/24
