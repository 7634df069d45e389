{{- $source := .Values.monitoring.datasource }}
{{- if $source.enabled }}
{{- $mapName := printf "%s-datasource" (include "clew.fullname" .) }}
{{- /* Two releases in one Grafana must not share a data source, so both are part of its UID, which may
       have 40 characters. A data source that is there keeps its UID, because people link to it. */}}
{{- $release := list .Release.Namespace (include "clew.fullname" .) | uniq | join "-" }}
{{- if gt (len $release) 40 }}{{ $release = printf "%s-%s" (trunc 31 $release) (sha256sum $release | trunc 8) }}{{ end }}
{{- $had := dict }}
{{- range $file := (lookup "v1" "ConfigMap" (default .Release.Namespace $source.namespace) $mapName).data }}
{{- $had = first (fromYaml $file).datasources }}
{{- end }}
{{- $uid := $source.uid | default $had.uid | default $release }}
{{- $name := $source.name | default $had.name | default (ternary "Clew" (printf "Clew (%s)" $release) (eq $release "clew")) }}
{{- /* Clew serves the service map and the metrics of spans itself, as a second data source. */}}
{{- $ownMetrics := ternary (printf "%s-metrics" $uid) (printf "%s-metrics" (sha256sum $uid | trunc 32)) (le (len $uid) 32) }}
{{- $metrics := $source.prometheusUid | default $ownMetrics }}
{{- /* The collector's connectors call the label otherwise. */}}
{{- $serviceLabel := ternary "service_name" "service" (ne $source.prometheusUid "") }}
{{- /* Not as basic authentication: Grafana's streams would need TLS for it. */}}
{{- $headers := list }}
{{- if .Values.multitenancy }}{{ $headers = append $headers (dict "name" "X-Scope-OrgID" "value" $source.tenant) }}{{ end }}
{{- if and .Values.access.existingSecret.name (not $source.oauthPassThru) }}{{ $headers = append $headers (dict "name" "Authorization" "value" (printf "Bearer ${%s}" $source.tokenVariable)) }}{{ end }}
{{- /* Grafana fails on fields that Tempo does not have. */}}
{{- $headers = append $headers (dict "name" "X-Clew-Fields" "value" "tempo") }}
{{- /* Panels that refresh then share the sums of recent spans. */}}
{{- $headers = append $headers (dict "name" "X-Clew-Max-Age" "value" "30s") }}
{{- $plain := dict }}
{{- $secure := dict }}
{{- range $at, $header := $headers }}
{{- $_ := set $plain (printf "httpHeaderName%d" (add1 $at)) $header.name }}
{{- $_ := set $secure (printf "httpHeaderValue%d" (add1 $at)) $header.value }}
{{- end }}
{{- if $source.oauthPassThru }}{{ $_ := set $plain "oauthPassThru" true }}{{ end }}
{{- if .Values.server.tls.existingSecret.name }}
{{- $_ := set $plain "tlsAuthWithCACert" true }}
{{- $_ := set $secure "tlsCACert" (printf "$__file{%s/ca.crt}" $source.tlsFolder) }}
{{- end }}
{{- if .Values.server.tls.clientSecret.name }}
{{- $_ := set $plain "tlsAuth" true }}
{{- $_ := set $secure "tlsClientCert" (printf "$__file{%s/tls.crt}" $source.tlsFolder) }}
{{- $_ := set $secure "tlsClientKey" (printf "$__file{%s/tls.key}" $source.tlsFolder) }}
{{- end }}
{{- /* Some versions of Grafana use TLS for streams only together with basic authentication, and it
       sends no user token on them. */}}
{{- $streams := not (or .Values.server.tls.existingSecret.name $source.oauthPassThru) }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "clew.metadata" (dict "root" . "name" $mapName "labels" $source.labels "annotations" $source.annotations "namespace" $source.namespace) | nindent 2 }}
data:
  # The sidecar writes the files of all releases into one directory.
  {{ $uid }}.yaml: |
    apiVersion: 1
    datasources:
      - name: {{ $name | quote }}
        uid: {{ $uid | quote }}
        type: tempo
        access: proxy
        url: {{ include "clew.scheme" . }}://{{ include "clew.queryHost" . }}:3200
        isDefault: {{ $source.isDefault }}
        jsonData:
          nodeGraph: {enabled: true}
          search: {hide: false}
          traceQuery: {timeShiftEnabled: false}
          spanBar: {type: Duration}
          streamingEnabled: {search: {{ $streams }}, metrics: {{ $streams }}}
          serviceMap: {datasourceUid: {{ $metrics | quote }}}
          tracesToMetrics:
            datasourceUid: {{ $metrics | quote }}
            spanStartTimeShift: -2m
            spanEndTimeShift: 2m
            tags: [{key: service.name, value: {{ $serviceLabel }}}]
            queries:
              - name: Request rate
                query: sum(rate(traces_spanmetrics_calls_total{$$__tags}[5m]))
              - name: Error rate
                query: sum(rate(traces_spanmetrics_calls_total{$$__tags, status_code="STATUS_CODE_ERROR"}[5m]))
          {{- with $source.lokiUid }}
          tracesToLogsV2:
            datasourceUid: {{ . | quote }}
            spanStartTimeShift: -5m
            spanEndTimeShift: 5m
            tags: [{key: service.name, value: service_name}]
            filterByTraceID: true
            filterBySpanID: false
          {{- end }}
          {{- with $source.pyroscopeUid }}
          tracesToProfiles:
            datasourceUid: {{ . | quote }}
            tags: [{key: service.name, value: service_name}]
            profileTypeId: process_cpu:cpu:nanoseconds:cpu:nanoseconds
          {{- end }}
          {{- toYaml $plain | nindent 10 }}
        secureJsonData: {{- toYaml $secure | nindent 10 }}
      - name: {{ printf "%s metrics" $name | quote }}
        uid: {{ $ownMetrics | quote }}
        type: prometheus
        access: proxy
        url: {{ include "clew.scheme" . }}://{{ include "clew.queryHost" . }}:3200/prometheus
        jsonData:
          httpMethod: POST
          # Clew counts by the minute.
          timeInterval: 1m
          exemplarTraceIdDestinations: [{name: trace_id, datasourceUid: {{ $uid | quote }}}]
          {{- toYaml $plain | nindent 10 }}
        secureJsonData: {{- toYaml $secure | nindent 10 }}
{{- end }}
