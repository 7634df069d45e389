{{- $monitor := .Values.monitoring.serviceMonitor }}
{{- if $monitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "clew.metadata" (dict "root" . "name" (include "clew.fullname" .) "labels" $monitor.labels "namespace" $monitor.namespace) | nindent 2 }}
spec:
  # The alerts know Clew's processes as job="clew".
  jobLabel: app.kubernetes.io/part-of
  namespaceSelector: {matchNames: [{{ .Release.Namespace }}]}
  selector:
    matchLabels: {{- include "clew.selectorLabels" (dict "root" . "role" "") | nindent 6 }}
    matchExpressions:
      - {key: clew.dev/headless, operator: DoesNotExist}
      - {key: app.kubernetes.io/component, operator: NotIn, values: [collector]}
  endpoints:
    - port: http
      path: /metrics
      interval: {{ $monitor.interval }}
      scrapeTimeout: {{ $monitor.scrapeTimeout }}
      {{- with .Values.access.existingSecret }}
      {{- if .name }}
      authorization:
        credentials: {name: {{ .name | quote }}, key: {{ .monitorTokenKey | default .tokenKey | quote }}}
      {{- end }}
      {{- end }}
      {{- $server := .Values.server.tls.existingSecret }}
      {{- if $server.name }}
      scheme: https
      tlsConfig:
        # Pods are scraped by their addresses, and all have the same certificate.
        serverName: {{ include "clew.queryHost" . }}
        ca: {secret: {name: {{ $server.name | quote }}, key: {{ $server.caKey | quote }}}}
        {{- with .Values.server.tls.clientSecret }}
        {{- if .name }}
        cert: {secret: {name: {{ .name | quote }}, key: {{ .certKey | quote }}}}
        keySecret: {name: {{ .name | quote }}, key: {{ .keyKey | quote }}}
        {{- end }}
        {{- end }}
      {{- end }}
      relabelings:
        - sourceLabels: [__meta_kubernetes_service_label_app_kubernetes_io_component]
          targetLabel: role
        {{- if $server.name }}
        # The prober serves its own metrics in plain text.
        - {sourceLabels: [role], regex: prober, targetLabel: __scheme__, replacement: http}
        {{- end }}
        {{- with $monitor.relabelings }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $monitor.metricRelabelings }}
      metricRelabelings: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
