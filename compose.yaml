# Clew on a laptop: `docker compose up`, then Grafana on http://localhost:3000 (Explore, data source
# Clew). Applications send OTLP to localhost:4317 (gRPC) or localhost:4318 (HTTP).
#
# Clew's web UI is on http://localhost:3200. For deletions, mutes and other changes, it asks for this token:
#   docker compose exec clew clew token admin --data-dir /var/lib/clew
name: clew

services:
  clew:
    build: .
    image: clew:local
    command: [serve, --data-dir=/var/lib/clew]
    volumes: [clew:/var/lib/clew]
    ports: ["127.0.0.1:3200:3200"]
    stop_grace_period: 40s
    healthcheck:
      test: [CMD, /usr/bin/clew, health]
      interval: 5s
      timeout: 6s
      retries: 30
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: [no-new-privileges:true]

  prober:
    image: clew:local
    command:
      - probe
      - --listen=0.0.0.0:3201
      - --otlp-url=http://clew:4318
      - --query-url=http://clew:3200
    healthcheck:
      test: [CMD, /usr/bin/clew, health, --url=http://127.0.0.1:3201]
      interval: 10s
      timeout: 6s
    depends_on: {clew: {condition: service_healthy}}
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: [no-new-privileges:true]

  collector:
    image: otel/opentelemetry-collector-contrib:0.140.0
    command: [--config=/etc/otelcol/config.yaml]
    environment: {CLEW_OTLP_ENDPOINT: "clew:4317"}
    volumes: ["./deploy/collector/agent.yaml:/etc/otelcol/config.yaml:ro", "collector:/var/lib/otelcol"]
    # A new volume belongs to root, and the image has no program that could change that.
    user: "0"
    read_only: true
    cap_drop: [ALL]
    security_opt: [no-new-privileges:true]
    ports: ["127.0.0.1:4317:4317", "127.0.0.1:4318:4318"]
    depends_on: {clew: {condition: service_healthy}}
    restart: unless-stopped

  prometheus:
    image: prom/prometheus:v3.5.0
    command: [--config.file=/etc/prometheus/prometheus.yaml, --storage.tsdb.retention.time=7d]
    volumes:
      - ./deploy/prometheus/prometheus.yaml:/etc/prometheus/prometheus.yaml:ro
      - ./helm/clew/rules:/etc/prometheus/rules:ro
      - prometheus:/prometheus
    ports: ["127.0.0.1:9090:9090"]
    restart: unless-stopped

  grafana:
    image: grafana/grafana:12.2.0
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Admin
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
    volumes:
      - ./deploy/grafana/provisioning:/etc/grafana/provisioning:ro
      - ./helm/clew/dashboards:/var/lib/grafana/dashboards:ro
    ports: ["127.0.0.1:3000:3000"]
    depends_on: {clew: {condition: service_healthy}}
    restart: unless-stopped

volumes:
  clew: {}
  collector: {}
  prometheus: {}
