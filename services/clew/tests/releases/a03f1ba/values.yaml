# Values of the chart that the documentation of the release showed, a document each.
---
# docs/kubernetes.md
mode: distributed
preset: medium          # up to 100,000 spans/s; docs/sizing.md
bucket:
  url: s3://traces/prod
  region: eu-central-1
serviceAccount:
  annotations:
    eks.amazonaws.com/role-arn: arn:aws:iam::123456789012:role/clew
image:
  registry: registry.example
monitoring:             # for a kube-prometheus-stack installed as `monitoring` in namespace `monitoring`
  serviceMonitor: {enabled: true, labels: {release: monitoring}}
  prometheusRule: {enabled: true, labels: {release: monitoring}}
  dashboards: {enabled: true}
  datasource: {enabled: true, namespace: monitoring, prometheusUid: prometheus}
---
# docs/kubernetes.md
podDefaults:
  nodeSelector: {pool: observability}
  tolerations: [{key: observability, operator: Exists}]
  priorityClassName: high
---
# docs/kubernetes.md
mode: distributed
bucket:
  url: s3://traces/prod
  endpoint: https://minio.example:9000
  existingSecret: {name: clew-bucket, accessKeyIdKey: access-key, secretAccessKeyKey: secret-key}
---
# docs/kubernetes.md
access: {existingSecret: {name: clew-access}}
---
# docs/kubernetes.md
mode: distributed
bucket: {url: s3://traces/prod, region: eu-central-1}
rpc:
  tls:
    existingSecret: {name: clew-rpc}
---
# docs/kubernetes.md
server:
  tls:
    existingSecret: {name: clew-server}
    clientSecret: {name: clew-client}
---
# docs/kubernetes.md
mode: distributed
bucket: {url: s3://traces/prod, region: eu-central-1}
config:
  compactor:
    retention: {age: 30d}
---
# docs/kubernetes.md
mode: distributed
bucket: {url: s3://traces/prod, region: eu-central-1}
ingester:
  replicas: 6
  zones: [eu-central-1a, eu-central-1b, eu-central-1c]
---
# docs/kubernetes.md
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
# docs/kubernetes.md
mode: distributed
single: {keep: true}
bucket: {url: s3://traces/prod, region: eu-central-1}
---
# docs/kubernetes.md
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
# docs/security.md
networkPolicy:
  otlpFrom: [{namespaceSelector: {}}]
  queryFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  metricsFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
