# The second tier of tail sampling. It waits for a trace to finish, then keeps it if it has errors or is
# slow, and keeps a tenth of the others. If the process dies, waiting traces are lost. The decision also
# applies to spans that arrive late, as long as it is remembered (decision_cache). CLEW_OTLP_ENDPOINT is host:4317 of Clew.
#
# Start the collector (0.162 or later) with this flag. Otherwise Clew cannot know what was dropped, and error
# rates, percentiles and SLOs are far too high:
#   --feature-gates=processor.tailsamplingprocessor.usetracestate
extensions:
  health_check: {endpoint: "0.0.0.0:13133"}
  # Mount a volume here that the user of the collector (10001 in its images) can write to.
  file_storage: {directory: "${env:QUEUE_DIRECTORY:-/var/lib/otelcol/queue}", create_directory: true}
receivers:
  otlp:
    protocols:
      # 64 MiB, like Clew. Senders drop a request that is refused as too large.
      grpc: {endpoint: "0.0.0.0:4317", max_recv_msg_size_mib: 64}
processors:
  memory_limiter: {check_interval: 1s, limit_percentage: 80, spike_limit_percentage: 20}
  tail_sampling:
    decision_wait: 10s
    # About twice the number of traces that arrive within decision_wait.
    num_traces: 100000
    # With more traces, senders wait. Otherwise the oldest are dropped without a decision.
    block_on_overflow: true
    decision_cache: {sampled_cache_size: 1000000, non_sampled_cache_size: 1000000}
    policies:
      - {name: errors, type: status_code, status_code: {status_codes: [ERROR]}}
      - {name: slow, type: latency, latency: {threshold_ms: 1000}}
      - {name: rest, type: probabilistic, probabilistic: {sampling_percentage: 10}}
  # The sampler passes on one trace at a time, and each would be a write to the queue.
  batch: {send_batch_size: 512, timeout: 200ms}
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
      # Sampled traces are acknowledged already, so nobody would send them again.
      block_on_overflow: true
      # 2 to 20 MiB. A span above max_size is dropped, and Clew accepts spans of 16 MiB.
      batch: {sizer: bytes, min_size: 2097152, max_size: 20971520, flush_timeout: 1s}
service:
  extensions: [health_check, file_storage]
  pipelines:
    traces: {receivers: [otlp], processors: [memory_limiter, tail_sampling, batch], exporters: [otlp]}
    # Logs are not sampled here. Clew drops those whose trace never arrives, unless they are errors.
    logs: {receivers: [otlp], processors: [memory_limiter], exporters: [otlp]}
