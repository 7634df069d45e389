metastore:
  members: [clew-0.internal:9095, clew-1.internal:9095, clew-2.internal:9095]
bucket:
  url: s3://traces/prod
rpc_addr: 0.0.0.0:9095
