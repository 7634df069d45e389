{{/* What `clew probe` is told: where to write and read, and as whom. */}}
{{- define "clew.probeArgs" -}}
- --otlp-url={{ default (printf "%s://%s:4318" (include "clew.scheme" .) (include "clew.otlpHost" .)) .Values.prober.otlpUrl }}
- --query-url={{ default (printf "%s://%s:3200" (include "clew.scheme" .) (include "clew.queryHost" .)) .Values.prober.queryUrl }}
- --timeout={{ .Values.prober.timeout }}
{{- if .Values.server.tls.clientSecret.name }}
- --client-cert=/etc/clew-client-tls/client.pem
{{- end }}
{{- if .Values.multitenancy }}
- --tenant={{ .Values.prober.tenant }}
{{- end }}
{{- end -}}
