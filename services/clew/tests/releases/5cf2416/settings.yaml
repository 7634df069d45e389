# Every setting of the release with its default, as its configuration page listed them.
roles:
- distributor
- ingester
- metastore
- compactor
- querier
data_dir: .clew
http_addr: 0.0.0.0:3200
otlp_grpc_addr: 0.0.0.0:4317
otlp_http_addr: 0.0.0.0:4318
rpc_addr: 127.0.0.1:9095
shutdown_delay: 0s
multitenancy_enabled: false
read_memory_max: auto
trace_horizon: 1h
trace_logs_max: 1000
node:
  name: ''
  zone: ''
  advertise_addr: ''
rpc:
  tls:
    ca_file: ''
    cert_file: ''
    key_file: ''
    server_name: clew
server:
  idle_timeout: 10m20s
  idle_connections_max: 4096
  tls:
    cert_file: ''
    key_file: ''
    client_ca_file: ''
access:
  file: ''
  anonymous_status: false
  jwt:
    issuer: ''
    audience: []
    keys: ''
    rights_claim: clew_rights
    rights: []
    tenants_claim: clew_tenants
    tenants: []
    mappings: []
jaeger:
  enabled: false
  grpc_addr: 0.0.0.0:14250
  thrift_http_addr: 0.0.0.0:14268
  query_addr: 0.0.0.0:16686
  ui_dir: ''
  udp_enabled: false
  thrift_compact_addr: 0.0.0.0:6831
  thrift_binary_addr: 0.0.0.0:6832
  udp_tenant: ''
zipkin:
  enabled: false
  addr: 0.0.0.0:9411
bucket:
  url: ''
  endpoint: ''
  region: ''
  path_style: true
  access_key_id: ''
  secret_access_key: ''
  session_token: ''
  sse: default
  sse_kms_key_id: ''
  sse_bucket_key: false
  sse_customer_key: ''
  service_account_path: ''
  account_name: ''
  account_key: ''
  hedge_after: 500ms
telemetry:
  log_format: text
  log_level: info
  otlp_endpoint: ''
  trace_ratio: 0.1
span_metrics:
  dimensions: []
  prefer_peer_address: false
  histogram_buckets: []
  service_graph_histogram_buckets: []
distributor:
  body_bytes_max: 32MiB
  decompressed_bytes_max: 64MiB
  body_timeout: 1m
  body_stall_max: 10s
  connection_age_max: 5m
  spans_max: 500000
  span_bytes_max: 16MiB
  span_parts_max: 10000
  value_depth_max: 32
  requests_in_flight_max: 2000
  bytes_in_flight_max: 384MiB
  queue_wait_max: 2s
  tenant_rate_bytes: '0'
  tenant_burst_bytes: 64MiB
  tenant_rate_spans: 0
  tenant_burst_spans: 100000
  batch_bytes_max: 4MiB
  linger_max: 200ms
  append_timeout: 10s
  leader_wait: 6s
  retry_after: 1s
  cors_origins:
  - '*'
  redaction:
    rules: []
    file: ''
    hash_key: ''
  logs:
    enabled: null
    severity_min: trace
    tenant_rate_bytes: 16MiB
    tenant_burst_bytes: 64MiB
    bytes_in_flight_max: 192MiB
ingester:
  flush:
    spans_max: 400000
    bytes_max: 384MiB
    age_target: 1m30s
    spans_min: 50000
    age_max: 10m
    drain_max: 15s
    zstd_level: 1
  head_bytes_max: 1GiB
  entry_bytes_max: 2MiB
  append_queue_bytes_max: 32MiB
  raft_heartbeat: 200ms
  append_timeout: 10s
  read_timeout: 10s
  trace_horizon: 1h
  retry_after: 2s
  retry_window: 1m
  replace_ids: false
metastore:
  members: []
  shards: 0
  snapshot_commands: 5000
  raft_heartbeat: 200ms
  timeout: 10s
  dead_after: 2m
  feature_level_max: 0
  backup_interval: 10m
  backups_kept: 48
compactor:
  jobs_max: 1
  cpu_share: 0.5
  poll_interval: 5s
  lease: 1m
  fan_in: 24
  input_bytes_max: 336MiB
  levels: 2
  window: 1d
  settle: 10m
  own_object_bytes: 64MiB
  object_bytes_max: 128MiB
  block_spans_max: 1000000
  block_bytes_max: 768MiB
  zstd_level: 6
  retention:
    age: 14d
    bytes: '0'
    rollups: 90d
  sampling:
    rules: []
    bytes_per_day: '0'
    traces_per_hour_min: 1
    rare_kinds_max: 256
  deletion_delay: 10m
  grace: 40m
  orphan_interval: 1h
querier:
  multi_tenant_queries_enabled: true
  tenants_per_query_max: 100
  deletions_enabled: true
  partial_search_enabled: true
  http_api_prefix: ''
  logs_url: ''
  link_patterns: []
  import_enabled: true
  import_otlp_url: ''
  mcp_allowed_origins: []
  query:
    default_limit: 20
    limit_max: 262144
    default_spans_per_spanset: 3
    spans_per_spanset_max: 100
    search_range_max: 7d
    expression_bytes_max: 128KiB
    trace_bytes_max: 64MiB
    tag_values_bytes_max: '1000000'
    inspected_bytes_max: 16GiB
    inspected_spans_max: 50000000
    fetched_bytes_max: 256MiB
    metrics_range_max: 0s
    series_max: null
    samples_max: 10000000
    weight_attribute: ''
  concurrent_queries_max: 64
  tenant_queries_percent: 100
  queued_queries_max: 2000
  concurrent_reads_max: 8
  query_timeout: 1m
  leader_wait: 3s
  hedge_after: 500ms
  view_age_max: 30m
  cached_objects_max: 250000
  cache_bytes: auto
  disk_cache:
    path: ''
    bytes: 10GiB
    age_max: 1d
  filter_cache_bytes: 128MiB
  merge_rollups_above: 1MiB
  estimate_above_spans: 1000000
  split_set_max: 16384
  trace_horizon: 1h
  remote_write:
    url: ''
    authorization: ''
    headers: {}
    external_labels: {}
    tenant_label: ''
    memory_max: auto
    tenants: []
    connector_names: false
  slo:
    path: ''
    alertmanagers: []
    alertmanager_headers: {}
    external_labels: {}
    ui_url: ''
  incidents:
    enabled: true
    alertmanagers: []
    alertmanager_headers: {}
    webhook_url: ''
    webhook_headers: {}
    slack_url: ''
    receivers: []
    mutes: []
    owner_attribute: service.owner
    ticket_environments:
    - dev
    - development
    - test
    - qa
    - stage
    - staging
    pinned_bytes_max: '0'
