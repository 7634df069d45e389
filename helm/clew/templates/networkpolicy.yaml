{{- if .Values.networkPolicy.enabled }}
{{- $root := . -}}
{{- $policy := .Values.networkPolicy }}
{{- $resourcePolicies := (include "clew.resourcePolicies" . | fromYaml).roles }}
{{- $imports := ne (dig "querier" "import_enabled" true .Values.config | toString) "false" }}
{{- $nodes := list "metastore" "ingester" "distributor" "compactor" "querier" }}
{{- $called := list "metastore" "ingester" "querier" }}
{{- if and (eq .Values.mode "distributed") .Values.single.keep }}
{{- $nodes = append $nodes "single" }}
{{- $called = append $called "single" }}
{{- end }}
{{- range $role := concat (splitList " " (include "clew.roles" .)) (ternary (list "prober") list .Values.prober.enabled) (list "test") (ternary (list "operator") list (eq .Values.mode "distributed")) }}
{{- $name := ternary (include "clew.roleName" (dict "root" $root "role" $role)) (printf "%s-%s" (include "clew.fullname" $root) $role) (eq $role "single") }}
{{- $own := index $root.Values $role | default dict }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "clew.metadata" (dict "root" $root "role" $role "name" $name "annotations" (index $resourcePolicies $role)) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "clew.selectorLabels" (dict "root" $root "role" $role) | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    {{- if not (has $role (list "test" "operator")) }}
    # Metrics and probes.
    - ports: [{port: {{ ternary 3201 3200 (eq $role "prober") }}, protocol: TCP}]
      {{- with $policy.metricsFrom }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- if has $role $called }}
    # The internal port can read and write everything, so only this release may reach it.
    - ports: [{port: 9095, protocol: TCP}]
      from:
        - podSelector:
            matchLabels: {{- include "clew.selectorLabels" (dict "root" $root "role" "") | nindent 14 }}
            matchExpressions:
              - {key: app.kubernetes.io/component, operator: In, values: [{{ append $nodes "operator" | join ", " }}]}
    {{- end }}
    {{- if has $role (list "single" "distributor") }}
    - ports: [{port: 4317, protocol: TCP}, {port: 4318, protocol: TCP}]
      {{- with $policy.otlpFrom }}
      from:
        {{- toYaml . | nindent 8 }}
        - podSelector:
            matchLabels: {{- include "clew.selectorLabels" (dict "root" $root "role" "") | nindent 14 }}
            matchExpressions:
              - {key: app.kubernetes.io/component, operator: In, values: [prober, test, collector{{ if $imports }}, querier{{ end }}]}
      {{- end }}
    {{- end }}
    {{- if has $role (list "single" "querier") }}
    - ports: [{port: 3200, protocol: TCP}]
      {{- with $policy.queryFrom }}
      from:
        {{- toYaml . | nindent 8 }}
        - podSelector:
            matchLabels: {{- include "clew.selectorLabels" (dict "root" $root "role" "") | nindent 14 }}
            matchExpressions:
              - {key: app.kubernetes.io/component, operator: In, values: [prober, test]}
      {{- end }}
    {{- end }}
    {{- range (include "clew.protocolPorts" (dict "root" $root "role" $role) | fromYaml).ports }}
    {{- $from := ternary $policy.otlpFrom $policy.queryFrom .takesSpans }}
    {{- /* Zipkin's port also answers queries. */}}
    {{- if and $from .takesSpans (eq .name "zipkin") }}{{ $from = concat $from $policy.queryFrom }}{{ end }}
    - ports: [{port: {{ .port }}, protocol: {{ .protocol }}}]
      {{- with $from }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- with $own }}{{- with .networkPolicy }}{{- with .extraIngress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}{{- end }}{{- end }}
  egress:
    # DNS. The servers of OpenShift listen on 5353 behind their service.
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}, {port: 5353, protocol: UDP}, {port: 5353, protocol: TCP}]
    {{- if has $role (append $nodes "operator") }}
    - ports: [{port: 9095, protocol: TCP}]
      to:
        - podSelector:
            matchLabels: {{- include "clew.selectorLabels" (dict "root" $root "role" "") | nindent 14 }}
            matchExpressions:
              - {key: app.kubernetes.io/component, operator: In, values: [{{ join ", " $called }}]}
    {{- end }}
    {{- if and (include "clew.bucketIsRemote" $root) (has $role (append $nodes "single")) }}
    # The bucket, and the service that provides its credentials.
    - ports:
        {{- range include "clew.bucketPorts" $root | splitList " " }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
      {{- with $policy.bucketTo }}
      to: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- with dig "telemetry" "otlp_endpoint" "" $root.Values.config }}
    {{- if not (has $role (list "prober" "test" "operator")) }}
    # Traces of Clew itself.
    - ports: [{port: {{ include "clew.urlPort" . }}, protocol: TCP}]
      {{- with $policy.telemetryTo }}
      to: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- end }}
    {{- with dig "access" "jwt" "keys" "" $root.Values.config | default (dig "access" "jwt" "issuer" "" $root.Values.config) }}
    {{- if and (contains "://" .) (has $role (append $nodes "single")) }}
    # The keys of the identity provider.
    - ports: [{port: {{ include "clew.urlPort" . }}, protocol: TCP}]
    {{- end }}
    {{- end }}
    {{- if has $role (list "single" "querier") }}
    {{- $outside := list (dig "querier" "remote_write" "url" "" $root.Values.config) }}
    {{- range list "slo" "incidents" }}
    {{- $alertmanagers := dig "querier" . "alertmanagers" list (include "clew.config" $root | fromYaml) }}
    {{- if kindIs "slice" $alertmanagers }}{{ $outside = concat $outside $alertmanagers }}{{ end }}
    {{- end }}
    {{- range dig "querier" "incidents" "receivers" list (include "clew.config" $root | fromYaml) }}
    {{- $outside = concat $outside (default list .alertmanagers) }}
    {{- if or .pagerduty_routing_key_file .pagerduty_url }}
    {{- $outside = append $outside (default "https://events.pagerduty.com" .pagerduty_url) }}
    {{- end }}
    {{- end }}
    {{- range without (uniq $outside) "" }}
    # Metrics and alerts from spans.
    - ports: [{port: {{ include "clew.urlPort" . }}, protocol: TCP}]
    {{- end }}
    {{- with ($root.Values.incidents).existingSecret }}
    {{- if or .webhookUrlKey .slackUrlKey (include "clew.receiverKeys" $root) }}
    {{- range default (list 443) $policy.webhookPorts }}
    # Webhooks for incidents.
    - ports: [{port: {{ . }}, protocol: TCP}]
    {{- end }}
    {{- end }}
    {{- end }}
    {{- end }}
    {{- if and $imports (eq $role "querier") }}
    # Imported files.
    - ports: [{port: 4318, protocol: TCP}]
      to:
        - podSelector:
            matchLabels: {{- include "clew.selectorLabels" (dict "root" $root "role" "distributor") | nindent 14 }}
    {{- end }}
    {{- if and (has $role (list "prober" "test")) (or $root.Values.prober.otlpUrl $root.Values.prober.queryUrl) }}
    # What it watches may be anywhere.
    - {}
    {{- end }}
    {{- if has $role (list "prober" "test") }}
    - ports: [{port: 3200, protocol: TCP}, {port: 4318, protocol: TCP}]
      to:
        - podSelector:
            matchLabels: {{- include "clew.selectorLabels" (dict "root" $root "role" "") | nindent 14 }}
    {{- end }}
    {{- with $own }}{{- with .networkPolicy }}{{- with .extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}{{- end }}{{- end }}
{{- end }}
{{- end }}
