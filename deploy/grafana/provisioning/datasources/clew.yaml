apiVersion: 1
datasources:
  - name: Prometheus
    uid: prometheus
    type: prometheus
    access: proxy
    url: http://prometheus:9090
    isDefault: true
  - name: Clew
    uid: clew
    type: tempo
    access: proxy
    url: http://clew:3200
    secureJsonData:
      httpHeaderValue1: tempo
      httpHeaderValue2: 30s
    jsonData:
      # Grafana fails on fields that Tempo does not have.
      httpHeaderName1: X-Clew-Fields
      # Panels that refresh then share the sums of recent spans.
      httpHeaderName2: X-Clew-Max-Age
      nodeGraph: {enabled: true}
      search: {hide: false}
      traceQuery: {timeShiftEnabled: false}
      spanBar: {type: Duration}
      streamingEnabled: {search: true, metrics: true}
      serviceMap: {datasourceUid: clew-metrics}
      tracesToMetrics:
        datasourceUid: clew-metrics
        spanStartTimeShift: -2m
        spanEndTimeShift: 2m
        tags: [{key: service.name, value: service}]
        queries:
          - name: Request rate
            query: sum(rate(traces_spanmetrics_calls_total{$$__tags}[5m]))
          - name: Error rate
            query: sum(rate(traces_spanmetrics_calls_total{$$__tags, status_code="STATUS_CODE_ERROR"}[5m]))
  # Clew's own metrics of spans, for the service map.
  - name: Clew metrics
    uid: clew-metrics
    type: prometheus
    access: proxy
    url: http://clew:3200/prometheus
    secureJsonData:
      httpHeaderValue1: tempo
      httpHeaderValue2: 30s
    jsonData:
      # As above, so that a further header has the same number in both. Grafana stops at a missing one.
      httpHeaderName1: X-Clew-Fields
      httpHeaderName2: X-Clew-Max-Age
      httpMethod: POST
      timeInterval: 1m
      exemplarTraceIdDestinations: [{name: trace_id, datasourceUid: clew}]
