# Collectors between agents and Clew. CLEW_OTLP_ENDPOINT is host:4317, CLEW_TENANT the tenant.
# Clew makes span metrics and the service graph itself: the connectors below are optional.
extensions:
  health_check: {endpoint: "0.0.0.0:13133"}
  # Mount a volume here that the user of the collector (10001 in its images) can write to.
  file_storage: {directory: "${env:QUEUE_DIRECTORY:-/var/lib/otelcol/queue}", create_directory: true}
receivers:
  otlp:
    protocols:
      # 64 MiB, like Clew. Senders drop a request that is refused as too large.
      grpc: {endpoint: "0.0.0.0:4317", max_recv_msg_size_mib: 64}
      http: {endpoint: "0.0.0.0:4318", max_request_body_size: 67108864}
processors:
  memory_limiter: {check_interval: 1s, limit_percentage: 80, spike_limit_percentage: 20}
  # Grafana expects the name traces_spanmetrics_latency, without a unit.
  transform:
    metric_statements:
      - context: metric
        statements:
          - set(unit, "") where name == "traces.spanmetrics.duration"
          - set(name, "traces.spanmetrics.latency") where name == "traces.spanmetrics.duration"
connectors:
  spanmetrics:
    namespace: traces.spanmetrics
    histogram: {unit: s}
    dimensions: [{name: http.request.method}, {name: http.response.status_code}]
    exemplars: {enabled: true}
  # Needs the spans of both sides of a call. If there are several of these collectors, all spans of a trace
  # have to go to the same one: put tail-sampling-front.yaml before them.
  servicegraph:
    store: {ttl: 10s, max_items: 10000}
exporters:
  otlp:
    endpoint: "${env:CLEW_OTLP_ENDPOINT}"
    compression: zstd
    tls: {insecure: true}
    headers: {X-Scope-OrgID: "${env:CLEW_TENANT}"}
    timeout: 30s
    retry_on_failure: {initial_interval: 1s, max_elapsed_time: 0s}  # without a time limit
    sending_queue:
      storage: file_storage
      sizer: bytes
      queue_size: 10737418240  # 10 GiB for each signal
      # 2 to 20 MiB. A span above max_size is dropped, and Clew accepts spans of 16 MiB.
      batch: {sizer: bytes, min_size: 2097152, max_size: 20971520, flush_timeout: 1s}
  prometheus: {endpoint: "0.0.0.0:8889", enable_open_metrics: true}
service:
  extensions: [health_check, file_storage]
  pipelines:
    traces:
      receivers: [otlp]
      processors: [memory_limiter]
      exporters: [otlp, spanmetrics, servicegraph]
    logs: {receivers: [otlp], processors: [memory_limiter], exporters: [otlp]}
    metrics: {receivers: [spanmetrics, servicegraph], processors: [transform], exporters: [prometheus]}
