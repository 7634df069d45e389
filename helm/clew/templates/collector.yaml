{{- if .Values.collector.enabled }}
{{- $c := .Values.collector }}
{{- $any := include "clew.anyAddress" . }}
{{- $name := printf "%s-collector" (include "clew.fullname" .) }}
{{- $context := dict "root" . "role" "collector" "component" $c }}
{{- $processors := list "memory_limiter" }}
{{- if $c.kubernetesAttributes }}{{ $processors = append $processors "k8sattributes" }}{{ end }}
{{- /* The exporter makes the batches. The processor only runs for those who configure or list it. */}}
{{- $batches := hasKey (default dict $c.config.processors) "batch" }}
{{- if $batches }}{{ $processors = append $processors "batch" }}{{ end }}
{{- $pipeline := dict "receivers" (list "otlp") "processors" $processors "exporters" (list "otlp") }}
{{- /* deploy/collector/agent.yaml explains the sizes. Each consumer keeps a batch in memory. */}}
{{- $queue := dict "storage" "file_storage/queue" "sizer" "bytes" "queue_size" 1073741824 "num_consumers" 4
      "batch" (dict "sizer" "bytes" "min_size" 2097152 "max_size" 20971520 "flush_timeout" "1s") }}
{{- /* A size in collector.config has the collector's default unit, unless it comes with a sizer. */}}
{{- if dig "exporters" "otlp" "sending_queue" "queue_size" 0 $c.config }}{{ $_ := set $queue "sizer" "requests" }}{{ end }}
{{- $exporter := dict
      "endpoint" (printf "%s:4317" (include "clew.otlpHost" .))
      "compression" "zstd"
      "tls" (dict "insecure" true)
      "sending_queue" $queue
      "timeout" "30s"
      "retry_on_failure" (dict "initial_interval" "1s" "max_elapsed_time" "0s") }}
{{- $tls := include "clew.tls" (dict "root" .) | fromYaml }}
{{- if .Values.server.tls.existingSecret.name }}{{ $_ := set $exporter "tls" (dict "ca_file" "/etc/clew-server-ca/ca.crt") }}{{ end }}
{{- if .Values.server.tls.clientSecret.name }}
{{- $_ := merge $exporter.tls (dict "cert_file" "/etc/clew-client-tls/tls.crt" "key_file" "/etc/clew-client-tls/tls.key" "reload_interval" "5m") }}
{{- end }}
{{- $headers := dict }}
{{- if and .Values.multitenancy $c.tenant }}{{ $_ := set $headers "X-Scope-OrgID" $c.tenant }}{{ end }}
{{- if .Values.access.existingSecret.name }}{{ $_ := set $headers "Authorization" "Bearer ${env:CLEW_TOKEN}" }}{{ end }}
{{- if $headers }}{{ $_ := set $exporter "headers" $headers }}{{ end }}
{{- $config := dict
      "extensions" (dict
        "health_check" (dict "endpoint" (printf "%s:13133" $any))
        "file_storage/queue" (dict "directory" "/var/lib/otelcol/queue"))
      "receivers" (dict "otlp" (dict "protocols" (dict
        "grpc" (dict "endpoint" (printf "%s:4317" $any) "max_recv_msg_size_mib" 64)
        "http" (dict "endpoint" (printf "%s:4318" $any) "max_request_body_size" 67108864))))
      "processors" (dict
        "memory_limiter" (dict "check_interval" "1s" "limit_percentage" 80 "spike_limit_percentage" 20))
      "exporters" (dict "otlp" $exporter)
      "service" (dict
        "extensions" (list "health_check")
        "pipelines" (dict "traces" $pipeline "logs/clew" (deepCopy $pipeline))) }}
{{- if $c.kubernetesAttributes }}
{{- $_ := set $config.processors "k8sattributes" (dict
      "filter" (dict "node_from_env_var" "NODE_NAME")
      "extract" (dict "metadata" (list "k8s.namespace.name" "k8s.pod.name" "k8s.pod.uid" "k8s.deployment.name" "k8s.node.name" "k8s.container.name"))
      "pod_association" (list
        (dict "sources" (list (dict "from" "resource_attribute" "name" "k8s.pod.uid")))
        (dict "sources" (list (dict "from" "connection"))))) }}
{{- end }}
{{- range dig "service" "pipelines" dict $c.config }}
{{- if has "batch" (default list (default dict .).processors) }}{{ $batches = true }}{{ end }}
{{- end }}
{{- if $batches }}
{{- $_ := set $config.processors "batch" (dict "send_batch_size" 4096 "send_batch_max_size" 8192 "timeout" "1s") }}
{{- end }}
{{- $config = mergeOverwrite $config (deepCopy $c.config) }}
{{- $_ := set $config.service "extensions" (append $config.service.extensions "file_storage/queue" | uniq) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "clew.metadata" (dict "root" . "role" "collector" "name" $name "annotations" $c.serviceAccount.annotations) | nindent 2 }}
automountServiceAccountToken: false
{{- if $c.kubernetesAttributes }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}
  labels: {{- include "clew.labels" $context | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [pods, namespaces], verbs: [get, list, watch]}
  - {apiGroups: [apps], resources: [replicasets], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}
  labels: {{- include "clew.labels" $context | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-{{ .Release.Namespace }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }}}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "clew.metadata" (dict "root" . "role" "collector" "name" $name) | nindent 2 }}
data:
  config.yaml: |
    {{- toYaml $config | nindent 4 }}
---
# Goes to the collector of the sender's own node.
apiVersion: v1
kind: Service
metadata:
  {{- include "clew.metadata" (dict "root" . "role" "collector" "name" $name) | nindent 2 }}
spec:
  type: ClusterIP
  internalTrafficPolicy: Local
  selector: {{- include "clew.selectorLabels" $context | nindent 4 }}
  ports:
    - {name: otlp-grpc, port: 4317, targetPort: otlp-grpc, protocol: TCP, appProtocol: kubernetes.io/h2c}
    - {name: otlp-http, port: 4318, targetPort: otlp-http, protocol: TCP}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "clew.metadata" (dict "root" . "role" "collector" "name" $name) | nindent 2 }}
spec:
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 10%}}
  selector:
    matchLabels: {{- include "clew.selectorLabels" $context | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "clew.labels" (merge (dict "labels" $c.podLabels) $context) | nindent 8 }}
      annotations:
        checksum/config: {{ toYaml $config | sha256sum }}
        {{- with $c.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: {{ $c.kubernetesAttributes }}
      securityContext: {{- include "clew.podSecurity" . | nindent 8 }}
      {{- with .Values.global.imagePullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      {{- include "clew.scheduling" $context | nindent 6 }}
      {{- with $c.affinity }}
      affinity: {{- include "clew.tplValue" (dict "root" $ "value" .) | nindent 8 }}
      {{- end }}
      containers:
        - name: collector
          image: {{ include "clew.image" (dict "root" . "image" $c.image) }}
          imagePullPolicy: {{ $c.image.pullPolicy }}
          args: [--config=/etc/otelcol/config.yaml]
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            {{- /* Garbage is collected before the memory limiter refuses spans, at 60 % of the limit. */}}
            {{- $memory := include "clew.bytes" (default dict (default dict $c.resources).limits).memory | int64 }}
            {{- range $c.extraEnv }}{{ if eq .name "GOMEMLIMIT" }}{{ $memory = 0 }}{{ end }}{{ end }}
            {{- with $memory }}
            - {name: GOMEMLIMIT, value: {{ div (mul . 58) 100 | quote }}}
            {{- end }}
            {{- include "clew.tokenEnv" . | nindent 12 }}
            {{- with $c.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: otlp-grpc, containerPort: 4317, protocol: TCP{{ if $c.hostPorts }}, hostPort: 4317{{ end }}}
            - {name: otlp-http, containerPort: 4318, protocol: TCP{{ if $c.hostPorts }}, hostPort: 4318{{ end }}}
            - {name: health, containerPort: 13133, protocol: TCP}
          livenessProbe: {httpGet: {path: /, port: health}, periodSeconds: 10, failureThreshold: 6}
          readinessProbe: {httpGet: {path: /, port: health}, periodSeconds: 5}
          resources: {{- toYaml $c.resources | nindent 12 }}
          securityContext: {{- include "clew.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /etc/otelcol, readOnly: true}
            - {name: queue, mountPath: /var/lib/otelcol/queue}
            {{- with $tls.mounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        - name: queue
          {{- toYaml (default (dict "emptyDir" dict) $c.queueVolume) | nindent 10 }}
        {{- with $tls.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
