# A collector next to the applications, one per node. It acknowledges spans and logs once they are in its queue on
# disk, and sends them in batches. CLEW_OTLP_ENDPOINT is host:4317 of Clew, or of the next tier of collectors.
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
exporters:
  otlp:
    endpoint: "${env:CLEW_OTLP_ENDPOINT}"
    compression: zstd
    tls: {insecure: true}
    timeout: 30s
    retry_on_failure: {initial_interval: 1s, max_elapsed_time: 0s}  # without a time limit
    sending_queue:
      storage: file_storage
      sizer: bytes
      queue_size: 1073741824  # 1 GiB for each signal
      # 2 to 20 MiB. A span above max_size is dropped, and Clew accepts spans of 16 MiB.
      batch: {sizer: bytes, min_size: 2097152, max_size: 20971520, flush_timeout: 1s}
service:
  extensions: [health_check, file_storage]
  pipelines:
    traces: {receivers: [otlp], processors: [memory_limiter], exporters: [otlp]}
    logs: {receivers: [otlp], processors: [memory_limiter], exporters: [otlp]}
