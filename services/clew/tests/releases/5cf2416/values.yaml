# Values of the chart that the documentation of the release showed, a document each.
---
incidents:
  existingSecret: {name: clew-receivers}
  receivers:
    - name: checkout
      teamsUrlKey: checkout-teams
      owners: [checkout]
    - name: on-call
      pagerdutyRoutingKeyKey: pagerduty
      pagerdutyUrl: https://events.eu.pagerduty.com/v2/enqueue
      severities: [page]
---
incidents:
  mutes:
    - filter: {service: importer, environment: production}
      start: "2027-03-06T22:00:00Z"
      end: "2027-04-06T00:00:00Z"
      recurrence: {start_time: "22:00", end_time: "02:00", weekdays: [saturday], time_zone: Europe/Berlin}
      author: platform
      comment: weekly maintenance
---
incidents:
  existingSecret: {name: clew-receivers}
  receivers:
    - name: checkout
      slackUrlKey: checkout-slack
      owners: [checkout]
      severities: [page]
      sloAlerts: true
    - name: on-call
      alertmanagers: [http://alertmanager:9093]
      environments: [production]
---
incidents:
  mutes:
    - filter: {service: importer, environment: production}
      start: "2027-03-06T22:00:00Z"
      end: "2027-03-07T01:00:00Z"
      author: platform
      comment: moving the database
---
config:
  querier:
    link_patterns:
      - key: k8s.pod.name
        url: "https://grafana.example/d/pods?var-pod=#{k8s.pod.name}&from=#{from}&to=#{to}"
        text: Dashboard
      - type: frame
        prefix: /app/
        url: "https://git.example/#{service.name}/blob/#{service.version}/#{frame.path}#L#{frame.line}"
        text: Source
---
incidents:
  alertmanagers: [http://alertmanager.monitoring.svc:9093]
  existingSecret:
    name: clew-receivers
    slackUrlKey: slack-url
    webhookUrlKey: webhook-url
    webhookHeadersKey: webhook-headers
    alertmanagerHeadersKey: alertmanager-headers
config: {querier: {slo: {ui_url: https://clew.example}}}
networkPolicy: {enabled: true, webhookPorts: [443, 8443]}
---
incidents: {pinnedBytesMax: 1GiB}
---
config: {distributor: {logs: {enabled: true}}}
---
collector: {enabled: true, queueVolume: {hostPath: {path: /var/lib/clew-collector}}}
---
monitoring: {prometheusRule: {enabled: true, runbookUrl: https://wiki.example/clew/runbooks}}
---
access: {existingSecret: {name: clew-access, monitorTokenKey: monitor-token}}
---
mode: distributed
bucket: {url: s3://traces/prod, region: eu-central-1}
distributor:
  replicas: 6
  service: {trafficDistribution: PreferClose}
---
jaeger: {enabled: true}
zipkin: {enabled: true}
---
mode: distributed
preset: medium
bucket:
  url: s3://traces/prod
  region: eu-central-1
serviceAccount:
  annotations:
    eks.amazonaws.com/role-arn: arn:aws:iam::123456789012:role/clew
image:
  registry: registry.example
monitoring:
  serviceMonitor: {enabled: true, labels: {release: monitoring}}
  prometheusRule: {enabled: true, labels: {release: monitoring}}
  dashboards: {enabled: true}
  datasource: {enabled: true, namespace: monitoring, prometheusUid: prometheus}
---
podDefaults:
  nodeSelector: {pool: observability}
  tolerations: [{key: observability, operator: Exists}]
  priorityClassName: high
---
mode: distributed
bucket:
  url: s3://traces/prod
  endpoint: https://minio.example:9000
  existingSecret: {name: clew-bucket, accessKeyIdKey: access-key, secretAccessKeyKey: secret-key}
---
access: {existingSecret: {name: clew-access}}
---
mode: distributed
bucket: {url: s3://traces/prod, region: eu-central-1}
rpc:
  tls:
    existingSecret: {name: clew-rpc}
---
server:
  tls:
    existingSecret: {name: clew-server}
    clientSecret: {name: clew-client}
---
mode: distributed
bucket: {url: s3://traces/prod, region: eu-central-1}
config:
  compactor:
    retention: {age: 30d}
---
mode: distributed
bucket: {url: s3://traces/prod, region: eu-central-1}
ingester:
  replicas: 6
  zones: [eu-central-1a, eu-central-1b, eu-central-1c]
---
gateway:
  otlpGrpc:
    enabled: true
    parentRefs: [{name: public}]
    hostnames: [otlp.example.com]
ingress:
  query:
    enabled: true
    className: nginx
    hosts: [traces.example.com]
---
mode: distributed
single: {keep: true}
bucket: {url: s3://traces/prod, region: eu-central-1}
---
mode: distributed
bucket: {url: s3://traces/prod, region: eu-central-1}
config:
  querier:
    disk_cache: {bytes: 20GiB}
querier:
  extraEnv: [{name: CLEW_QUERIER_DISK_CACHE_PATH, value: /cache}]
  extraVolumes: [{name: cache, emptyDir: {sizeLimit: 22Gi}}]
  extraVolumeMounts: [{name: cache, mountPath: /cache}]
---
networkPolicy:
  otlpFrom: [{namespaceSelector: {}}]
  queryFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  metricsFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
