{{- $root := . -}}
{{- range $what, $to := dict
      "otlp" (dict "role" "distributor" "port" "otlp-http" "paths" (list "/v1/traces" "/v1/logs") "type" "Exact")
      "query" (dict "role" "querier" "port" "http" "paths" (list "/api") "type" "Prefix") }}
{{- $ingress := index $root.Values.ingress $what }}
{{- $role := ternary "single" $to.role (eq $root.Values.mode "single") }}
{{- if $ingress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "clew.metadata" (dict "root" $root "role" $role "name" (printf "%s-%s" (include "clew.fullname" $root) $what) "annotations" $ingress.annotations) | nindent 2 }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- with $ingress.tls }}
  tls: {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    {{- range $ingress.hosts }}
    - host: {{ . | quote }}
      http:
        paths:
          {{- range $to.paths }}
          - path: {{ . }}
            pathType: {{ $to.type }}
            backend:
              service:
                name: {{ include "clew.roleName" (dict "root" $root "role" $role) }}
                port: {name: {{ $to.port }}}
          {{- end }}
    {{- end }}
{{- end }}
{{- end }}
