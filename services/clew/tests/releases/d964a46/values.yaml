# Values of the chart that the documentation of the release added to those of a03f1ba, a document each.
---
# docs/operations/kubernetes.md
access: {existingSecret: {name: clew-access, monitorTokenKey: monitor-token}}
---
# docs/operations/kubernetes.md
mode: distributed
bucket: {url: s3://traces/prod, region: eu-central-1}
distributor:
  replicas: 6
  service: {trafficDistribution: PreferClose}
---
# docs/guides/jaeger-and-zipkin.md
jaeger: {enabled: true}
zipkin: {enabled: true}
