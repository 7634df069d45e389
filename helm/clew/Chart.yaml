apiVersion: v2
name: clew
description: A horizontally scaled trace store and query cluster; OTLP in, the Tempo API out
type: application
version: 0.6.0
appVersion: "0.6.0"
kubeVersion: ">=1.28.0-0"
keywords: [tracing, opentelemetry, otlp, tempo, traceql, observability]
maintainers:
  - name: Clew
annotations:
  artifacthub.io/license: Apache-2.0
