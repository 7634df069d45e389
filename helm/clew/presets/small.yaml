# Up to 20,000 spans/s.
shards: 4
single:
  resources: {requests: {cpu: "1", memory: 2Gi}, limits: {memory: 5Gi}}
  persistence: {size: 50Gi}
  headBytes: 512MiB
  cacheBytes: 128MiB
  compaction: {jobs_max: 1, cpu_share: 0.6}
metastore:
  replicas: 3
  resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 1Gi}}
  persistence: {size: 10Gi}
ingester:
  replicas: 3
  resources: {requests: {cpu: 400m, memory: 2Gi}, limits: {memory: 3Gi}}
  persistence: {size: 20Gi}
  headBytes: 512MiB
distributor:
  replicas: 3
  resources: {requests: {cpu: 125m, memory: 512Mi}, limits: {memory: 1Gi}}
compactor:
  replicas: 1
  resources: {requests: {cpu: 500m, memory: 1Gi}, limits: {memory: 2Gi}}
  compaction: {jobs_max: 1, cpu_share: 0.6}
querier:
  replicas: 2
  resources: {requests: {cpu: 500m, memory: 1Gi}, limits: {memory: 2Gi}}
  cacheBytes: 128MiB
