# A configuration as people run Tempo 3 in a cluster.
multitenancy_enabled: true
http_api_prefix: /tempo
server:
  http_listen_port: 3100
  grpc_listen_port: 9095
  grpc_server_max_recv_msg_size: 1.6777216e+07
  log_format: json
memberlist:
  abort_if_cluster_join_fails: false
  join_members: [tempo-gossip-ring]
distributor:
  receivers:
    otlp:
      protocols:
        grpc: {}
  ring: {kvstore: {store: memberlist}}
ingest:
  kafka: {address: "kafka:9092", topic: tempo}
live_store:
  query_block_concurrency: 10
block_builder:
  consume_cycle_duration: 5m
backend_scheduler:
  provider: {compaction: {compaction: {block_retention: 336h}}}
query_frontend:
  max_outstanding_per_tenant: 4000
  metrics: {max_duration: 72h}
querier:
  max_concurrent_queries: 40
storage:
  trace:
    backend: s3
    blocklist_poll: 5m
    s3:
      bucket: traces
      prefix: eu
      endpoint: s3.dualstack.eu-central-1.amazonaws.com
      region: eu-central-1
      access_key: ${S3_ACCESS_KEY}
      secret_key: ${S3_SECRET_KEY}
overrides:
  defaults:
    ingestion:
      rate_strategy: local
      rate_limit_bytes: 30000000
      burst_size_bytes: 40000000
      max_traces_per_user: 0
    read:
      max_bytes_per_tag_values_query: 5000000
    global:
      max_bytes_per_trace: 50000000
  per_tenant_override_config: /runtime/overrides.yaml
  per_tenant_override_period: 10s
usage_report:
  reporting_enabled: false
cache:
  caches: [{memcached: {host: memcached}, roles: [parquet-footer]}]
