# Writes everything that the shop sends to files. live_shop.py adds an exporter for Clew.
receivers:
  otlp:
    protocols:
      grpc: {endpoint: "${env:SHOP_COLLECTOR_GRPC}"}
      http: {endpoint: "${env:SHOP_COLLECTOR}"}
exporters:
  file/traces: {path: "${env:SHOP_STATE}/traces", format: proto, flush_interval: 100ms}
  file/logs: {path: "${env:SHOP_STATE}/logs", format: proto, flush_interval: 100ms}
service:
  telemetry:
    metrics: {level: none}
  pipelines:
    traces: {receivers: [otlp], exporters: [file/traces]}
    logs: {receivers: [otlp], exporters: [file/logs]}
