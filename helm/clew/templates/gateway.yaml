{{- $root := . -}}
{{- range $what, $to := dict
      "otlpHttp" (dict "role" "distributor" "port" 4318 "kind" "HTTPRoute" "paths" (list "/v1/traces" "/v1/logs") "type" "Exact")
      "otlpGrpc" (dict "role" "distributor" "port" 4317 "kind" "GRPCRoute")
      "query" (dict "role" "querier" "port" 3200 "kind" "HTTPRoute" "paths" (list "/api") "type" "PathPrefix") }}
{{- $route := index $root.Values.gateway $what }}
{{- $role := ternary "single" $to.role (eq $root.Values.mode "single") }}
{{- if $route.enabled }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: {{ $to.kind }}
metadata:
  {{- include "clew.metadata" (dict "root" $root "role" $role "name" (printf "%s-%s" (include "clew.fullname" $root) (kebabcase $what)) "annotations" $route.annotations) | nindent 2 }}
spec:
  parentRefs: {{- toYaml $route.parentRefs | nindent 4 }}
  {{- with $route.hostnames }}
  hostnames: {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    - matches:
        {{- if eq $to.kind "GRPCRoute" }}
        - method: {service: opentelemetry.proto.collector.trace.v1.TraceService, method: Export}
        - method: {service: opentelemetry.proto.collector.logs.v1.LogsService, method: Export}
        {{- else }}
        {{- range $to.paths }}
        - path: {type: {{ $to.type }}, value: {{ . }}}
        {{- end }}
        {{- end }}
      backendRefs:
        - {name: {{ include "clew.roleName" (dict "root" $root "role" $role) }}, port: {{ $to.port }}}
{{- end }}
{{- end }}
