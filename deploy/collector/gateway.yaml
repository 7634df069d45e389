# Collectors between agents and Clew. CLEW_OTLP_ENDPOINT is host:4317, CLEW_TENANT the tenant.
# Clew makes span metrics and the service graph itself: keep the connectors only for further dimensions.
extensions:
  health_check: {endpoint: "0.0.0.0:13133"}
  # Keeps the queue over a restart. Mount a volume that the user of the collector (10001 in its images) can
  # write to.
  file_storage: {directory: /var/lib/otelcol/queue, create_directory: true}
receivers:
  otlp:
    protocols:
      grpc: {endpoint: "0.0.0.0:4317"}
      http: {endpoint: "0.0.0.0:4318"}
processors:
  memory_limiter: {check_interval: 1s, limit_percentage: 80, spike_limit_percentage: 20}
  batch: {send_batch_size: 4096, send_batch_max_size: 8192, timeout: 1s}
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
    retry_on_failure: {enabled: true, max_elapsed_time: 0s}
    sending_queue: {enabled: true, queue_size: 5000, storage: file_storage}
  prometheus: {endpoint: "0.0.0.0:8889", enable_open_metrics: true}
service:
  extensions: [health_check, file_storage]
  pipelines:
    traces:
      receivers: [otlp]
      processors: [memory_limiter, batch]
      exporters: [otlp, spanmetrics, servicegraph]
    metrics: {receivers: [spanmetrics, servicegraph], processors: [transform], exporters: [prometheus]}
