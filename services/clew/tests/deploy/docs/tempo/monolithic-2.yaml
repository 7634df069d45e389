# A configuration as people run Tempo 2 in one process.
stream_over_http_enabled: true
server:
  http_listen_port: 3200
  log_level: info
query_frontend:
  search:
    duration_slo: 5s
    max_duration: 336h
    default_result_limit: 50
  trace_by_id:
    duration_slo: 5s
distributor:
  receivers:
    otlp:
      protocols:
        grpc: {endpoint: "tempo:4317"}
        http: {endpoint: "0.0.0.0:4318"}
    zipkin: {}
ingester:
  max_block_duration: 5m
compactor:
  compaction:
    block_retention: 48h
    compaction_window: 1h
metrics_generator:
  registry:
    external_labels: {source: tempo}
  storage:
    path: /var/tempo/generator/wal
    remote_write: [{url: "http://prometheus:9090/api/v1/write", send_exemplars: true}]
storage:
  trace:
    backend: local
    wal: {path: /var/tempo/wal}
    local: {path: /var/tempo/blocks}
overrides:
  defaults:
    metrics_generator:
      processors: [service-graphs, span-metrics]
