{{/* The ports of a role for Jaeger and Zipkin, as YAML: a list of {name, port, protocol, takesSpans}
     under `ports`. (dict "root" $ "role" "querier") */}}
{{- define "clew.protocolPorts" -}}
{{- $ingests := has .role (list "single" "distributor") -}}
{{- $queries := has .role (list "single" "querier") -}}
{{- $jaeger := .root.Values.jaeger | default dict -}}
ports:
{{- if and $jaeger.enabled $ingests }}
  - {name: jaeger-grpc, port: 14250, protocol: TCP, takesSpans: true}
  - {name: jaeger-http, port: 14268, protocol: TCP, takesSpans: true}
{{- if $jaeger.udpEnabled }}
  - {name: jaeger-compact, port: 6831, protocol: UDP, takesSpans: true}
  - {name: jaeger-binary, port: 6832, protocol: UDP, takesSpans: true}
{{- end }}
{{- end }}
{{- if and $jaeger.enabled $queries }}
  - {name: jaeger-query, port: 16686, protocol: TCP, takesSpans: false}
{{- end }}
{{- if and (.root.Values.zipkin).enabled (or $ingests $queries) }}
  - {name: zipkin, port: 9411, protocol: TCP, takesSpans: {{ $ingests }}}
{{- end }}
{{- end -}}

{{/* Their settings, as YAML. Nothing while they are off, so that images without them still start. */}}
{{- define "clew.protocolConfig" -}}
{{- $any := include "clew.anyAddress" . -}}
{{- if (.Values.jaeger).enabled }}
jaeger:
  enabled: true
  udp_enabled: {{ .Values.jaeger.udpEnabled | default false }}
  udp_tenant: {{ .Values.jaeger.udpTenant | default "" | quote }}
  grpc_addr: "{{ $any }}:14250"
  thrift_http_addr: "{{ $any }}:14268"
  query_addr: "{{ $any }}:16686"
  thrift_compact_addr: "{{ $any }}:6831"
  thrift_binary_addr: "{{ $any }}:6832"
{{- end }}
{{- if (.Values.zipkin).enabled }}
zipkin:
  enabled: true
  addr: "{{ $any }}:9411"
{{- end }}
{{- end -}}
