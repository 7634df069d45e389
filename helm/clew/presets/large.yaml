# Up to 500,000 spans/s. One process takes that only on a machine with 24 cores for itself.
shards: 48
single:
  resources: {requests: {cpu: "16", memory: 24Gi}, limits: {memory: 46Gi}}
  persistence: {size: 1Ti}
  headBytes: 8GiB
  cacheBytes: 4GiB
  compaction: {jobs_max: 8, cpu_share: 1}
metastore:
  replicas: 3
  resources: {requests: {cpu: 500m, memory: 2Gi}, limits: {memory: 4Gi}}
  persistence: {size: 50Gi}
ingester:
  replicas: 12
  resources: {requests: {cpu: 2400m, memory: 6Gi}, limits: {memory: 9Gi}}
  persistence: {size: 100Gi}
  headBytes: 3GiB
distributor:
  replicas: 3
  resources: {requests: {cpu: 2600m, memory: 1Gi}, limits: {memory: 2Gi}}
compactor:
  replicas: 2
  resources: {requests: {cpu: "1", memory: 4Gi}, limits: {memory: 6Gi}}
  compaction: {jobs_max: 2, cpu_share: 1}
querier:
  replicas: 3
  resources: {requests: {cpu: "2", memory: 4Gi}, limits: {memory: 8Gi}}
  cacheBytes: 2GiB
