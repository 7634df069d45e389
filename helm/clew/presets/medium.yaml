# Up to 100,000 spans/s.
shards: 12
single:
  resources: {requests: {cpu: "4", memory: 6Gi}, limits: {memory: 13Gi}}
  persistence: {size: 200Gi}
  headBytes: 2GiB
  cacheBytes: 1GiB
  compaction: {jobs_max: 2, cpu_share: 1}
metastore:
  replicas: 3
  resources: {requests: {cpu: 250m, memory: 512Mi}, limits: {memory: 2Gi}}
  persistence: {size: 20Gi}
ingester:
  replicas: 3
  resources: {requests: {cpu: "2", memory: 4Gi}, limits: {memory: 6Gi}}
  persistence: {size: 50Gi}
  headBytes: 2GiB
distributor:
  replicas: 3
  resources: {requests: {cpu: 550m, memory: 1Gi}, limits: {memory: 2Gi}}
compactor:
  replicas: 2
  resources: {requests: {cpu: 500m, memory: 2Gi}, limits: {memory: 4Gi}}
  compaction: {jobs_max: 1, cpu_share: 1}
querier:
  replicas: 3
  resources: {requests: {cpu: "1", memory: 2Gi}, limits: {memory: 4Gi}}
  cacheBytes: 1GiB
