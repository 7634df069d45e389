# The first tier of tail sampling, behind the agents. It sends all spans of a trace to the same collector
# of the second tier. SAMPLERS is the headless service of the second tier. Logs are not sampled, so they go
# straight to CLEW_OTLP_ENDPOINT, host:4317 of Clew.
extensions:
  health_check: {endpoint: "0.0.0.0:13133"}
receivers:
  otlp:
    protocols:
      # 64 MiB, like Clew. Senders drop a request that is refused as too large.
      grpc: {endpoint: "0.0.0.0:4317", max_recv_msg_size_mib: 64}
      http: {endpoint: "0.0.0.0:4318", max_request_body_size: 67108864}
processors:
  memory_limiter: {check_interval: 1s, limit_percentage: 80, spike_limit_percentage: 20}
exporters:
  loadbalancing:
    routing_key: traceID
    protocol:
      # A queue for each sampler would be lost when its sampler goes away. Without one, the agents keep the
      # spans until a sampler has them, and their retries are routed anew.
      otlp:
        compression: zstd
        tls: {insecure: true}
        timeout: 30s
        retry_on_failure: {enabled: false}
        sending_queue: {enabled: false}
    resolver:
      dns: {hostname: "${env:SAMPLERS}", port: "4317"}
  # Without a queue too: the agents keep the records until Clew has them.
  otlp:
    endpoint: "${env:CLEW_OTLP_ENDPOINT}"
    compression: zstd
    tls: {insecure: true}
    timeout: 30s
    retry_on_failure: {enabled: false}
    sending_queue: {enabled: false}
service:
  extensions: [health_check]
  pipelines:
    traces: {receivers: [otlp], processors: [memory_limiter], exporters: [loadbalancing]}
    logs: {receivers: [otlp], processors: [memory_limiter], exporters: [otlp]}
