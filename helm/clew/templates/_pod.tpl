{{/* What the restricted pod security standard asks of a pod and a container. */}}
{{- define "clew.podSecurity" -}}
{{- toYaml (default . .root).Values.podSecurityContext -}}
{{- end -}}

{{- define "clew.containerSecurity" -}}
{{- toYaml (default . .root).Values.containerSecurityContext -}}
{{- end -}}

{{/* A probe: (dict "given" map "path" "/ready" "rest" map) */}}
{{- define "clew.probe" -}}
{{- if .given -}}
{{- toYaml .given -}}
{{- else -}}
httpGet: {path: {{ .path }}, port: {{ default "http" .port }}}
{{ toYaml .rest }}
{{- end -}}
{{- end -}}

{{/* Where pods run and how they look up names, as YAML for the pod's spec: (dict "root" $ "component" map "defaults" map) */}}
{{- define "clew.scheduling" -}}
{{- $c := .component -}}
{{- $defaults := default dict .defaults -}}
{{- with default $defaults.nodeSelector $c.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with default $defaults.tolerations $c.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with default $defaults.priorityClassName $c.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
{{- with $c.schedulerName }}
schedulerName: {{ . }}
{{- end }}
{{- /* With the default of 5, the full name of a service would be tried in every search domain first. */}}
{{- $ndots := dict "name" "ndots" "value" (include "clew.domain" .root | splitList "." | len | toString) }}
dnsConfig: {{- default (dict "options" (list $ndots)) $c.dnsConfig | toYaml | nindent 2 }}
{{- with $c.hostAliases }}
hostAliases: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The affinity of pods without one of their own: `podDefaults.affinity`, and away from pods with the
     given labels: (dict "root" $ "apart" map "zone" "") */}}
{{- define "clew.affinity" -}}
{{- $made := include "clew.tplValue" (dict "root" .root "value" .root.Values.podDefaults.affinity) | fromYaml -}}
{{- if and .apart (not $made.podAntiAffinity) -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" .apart) -}}
{{- $_ := set $made "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term))) -}}
{{- end -}}
{{- if .zone -}}
{{- $inZone := dict "key" .root.Values.ingester.zoneLabel "operator" "In" "values" (list .zone) -}}
{{- $node := default dict $made.nodeAffinity -}}
{{- $terms := list -}}
{{- /* A node has to fit one term, so each of them names the zone. */ -}}
{{- range dig "requiredDuringSchedulingIgnoredDuringExecution" "nodeSelectorTerms" (list dict) $node -}}
{{- $terms = append $terms (set (deepCopy .) "matchExpressions" (append (default list .matchExpressions) $inZone)) -}}
{{- end -}}
{{- $_ := set $node "requiredDuringSchedulingIgnoredDuringExecution" (dict "nodeSelectorTerms" $terms) -}}
{{- $_ := set $made "nodeAffinity" $node -}}
{{- end -}}
{{- if $made }}{{ toYaml $made }}{{ end -}}
{{- end -}}

{{/* What a pod of Clew that runs to its end has in its spec, beside containers and volumes. */}}
{{- define "clew.task" -}}
restartPolicy: Never
serviceAccountName: {{ include "clew.serviceAccountName" . }}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- include "clew.podSecurity" . | nindent 2 }}
{{- with .Values.global.imagePullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
{{- include "clew.scheduling" (dict "root" . "component" dict "defaults" .Values.podDefaults) }}
{{- with include "clew.affinity" (dict "root" .) }}
affinity: {{- . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The pod template of a role.
     (dict "root" $ "role" "ingester" "component" map "name" "…" "headless" "…" "zone" "" "checksum" "") */}}
{{- define "clew.pod" -}}
{{- $root := .root -}}
{{- $c := .component -}}
{{- $distributed := eq $root.Values.mode "distributed" -}}
{{- $isStateful := has .role (list "single" "metastore" "ingester") -}}
{{- $folder := include "clew.bucketFolder" $root -}}
{{- $tls := include "clew.tls" (dict "root" $root "serves" true) | fromYaml -}}
{{- $rpc := include "clew.rpcTls" (dict "root" $root "isHook" false) | fromYaml -}}
{{- $access := include "clew.access" . | fromYaml -}}
{{- $labels := include "clew.selectorLabels" . | fromYaml -}}
metadata:
  labels:
    {{- $more := deepCopy (default dict $c.podLabels) -}}
    {{- with .zone }}{{ $_ := set $more "clew.dev/zone" . }}{{ end -}}
    {{- include "clew.labels" (dict "root" $root "role" .role "labels" $more) | nindent 4 }}
  annotations:
    kubectl.kubernetes.io/default-container: clew
    checksum/config: {{ include "clew.configChecksum" . }}
    {{- with .checksum }}
    checksum/pod: {{ . }}
    {{- end }}
    {{- with merge (dict) $c.podAnnotations $root.Values.podDefaults.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  serviceAccountName: {{ include "clew.serviceAccountName" $root }}
  automountServiceAccountToken: false
  # Variables of services would look like settings.
  enableServiceLinks: false
  terminationGracePeriodSeconds: {{ $c.terminationGracePeriodSeconds }}
  securityContext: {{- include "clew.podSecurity" . | nindent 4 }}
  {{- with $root.Values.global.imagePullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ . }}
    {{- end }}
  {{- end }}
  {{- include "clew.scheduling" (merge (dict "defaults" $root.Values.podDefaults) .) | nindent 2 }}
  affinity:
    {{- if $c.affinity }}
    {{- include "clew.tplValue" (dict "root" $root "value" $c.affinity) | nindent 4 }}
    {{- else }}
    {{- include "clew.affinity" (dict "root" $root "apart" $labels "zone" .zone) | nindent 4 }}
    {{- end }}
  topologySpreadConstraints:
    {{- if $c.topologySpreadConstraints }}
    {{- include "clew.tplValue" (dict "root" $root "value" $c.topologySpreadConstraints) | nindent 4 }}
    {{- else }}
    - maxSkew: 1
      topologyKey: {{ $root.Values.ingester.zoneLabel }}
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels: {{- toYaml $labels | nindent 10 }}
    {{- end }}
  {{- with $c.initContainers }}
  initContainers: {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    - name: clew
      image: {{ include "clew.image" (dict "root" $root "image" $root.Values.image) }}
      imagePullPolicy: {{ $root.Values.image.pullPolicy }}
      args:
        - serve
        - --config=/etc/clew/clew.yaml
        {{- if ne .role "single" }}
        - --role={{ .role }}
        {{- else if $distributed }}
        # Takes spans and answers queries as before, now as a part of the cluster.
        - --role=distributor
        - --role=ingester
        - --role=querier
        {{- end }}
        {{- with $c.extraArgs }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        - name: CLEW_NODE_NAME
          value: $(POD_NAME)
        - name: CLEW_NODE_ADVERTISE_ADDR
          {{- if $isStateful }}
          value: $(POD_NAME).{{ .headless }}.{{ include "clew.domain" $root }}:9095
          {{- else }}
          value: {{ ternary "[$(POD_IP)]:9095" "$(POD_IP):9095" $root.Values.global.ipv6 | quote }}
          {{- end }}
        - name: CLEW_NODE_ZONE
          {{- if .zone }}
          value: {{ .zone | quote }}
          {{- else }}
          # Kubernetes 1.35 and later copy the node's zone to its pods; before, this is empty.
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ $root.Values.ingester.zoneLabel }}']"}}
          {{- end }}
        {{- if and (eq .role "querier") (not (dig "querier" "import_otlp_url" "" $root.Values.config)) }}
        # Not in clew.yaml, which pods of an earlier release also read during an upgrade.
        - name: CLEW_QUERIER_IMPORT_OTLP_URL
          value: {{ include "clew.scheme" $root }}://{{ include "clew.otlpHost" $root }}:4318
        {{- end }}
        {{- include "clew.bucketEnv" $root | nindent 8 }}
        {{- if has .role (list "single" "querier") }}
        {{- include "clew.incidentsEnv" $root | nindent 8 }}
        {{- end }}
        {{- if and (has .role (list "single" "distributor")) (eq (toString $root.Values.maskSecrets) "false") }}
        - {name: CLEW_DISTRIBUTOR_REDACTION_MASK_SECRETS, value: "false"}
        {{- end }}
        {{- with concat $rpc.env $access.env $tls.env $root.Values.global.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with $c.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with concat $root.Values.global.extraEnvFrom $c.extraEnvFrom }}
      envFrom: {{- toYaml . | nindent 8 }}
      {{- end }}
      ports:
        - {name: http, containerPort: 3200, protocol: TCP}
        {{- if has .role (list "single" "distributor") }}
        - {name: otlp-grpc, containerPort: 4317, protocol: TCP}
        - {name: otlp-http, containerPort: 4318, protocol: TCP}
        {{- end }}
        {{- if or (has .role (list "metastore" "ingester" "querier")) (and $distributed (eq .role "single")) }}
        - {name: rpc, containerPort: 9095, protocol: TCP}
        {{- end }}
        {{- range (include "clew.protocolPorts" (dict "root" $root "role" .role) | fromYaml).ports }}
        - {name: {{ .name }}, containerPort: {{ .port }}, protocol: {{ .protocol }}}
        {{- end }}
        {{- with $c.extraPorts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      # Answered from the first moment, also while the log is read back.
      startupProbe:
        {{- include "clew.serverProbe" (dict "root" $root "given" $c.startupProbe "path" "/status/version" "rest" (dict "periodSeconds" 2 "failureThreshold" 60)) | nindent 8 }}
      livenessProbe:
        {{- include "clew.serverProbe" (dict "root" $root "given" $c.livenessProbe "path" "/status/version" "rest" (dict "periodSeconds" 10 "timeoutSeconds" 5 "failureThreshold" 6)) | nindent 8 }}
      readinessProbe:
        {{- include "clew.serverProbe" (dict "root" $root "given" $c.readinessProbe "path" "/ready" "rest" (dict "periodSeconds" 3 "timeoutSeconds" 3 "failureThreshold" 2)) | nindent 8 }}
      resources: {{- toYaml $c.resources | nindent 8 }}
      securityContext: {{- include "clew.containerSecurity" . | nindent 8 }}
      volumeMounts:
        - {name: config, mountPath: /etc/clew, readOnly: true}
        - {name: data, mountPath: /var/lib/clew}
        {{- if and $folder $root.Values.bucket.existingClaim }}
        - {name: bucket, mountPath: {{ $folder }}}
        {{- end }}
        {{- if $root.Values.bucket.existingSecret.serviceAccountKey }}
        - {name: bucket-secret, mountPath: /etc/clew-bucket, readOnly: true}
        {{- end }}
        {{- if and (has .role (list "single" "querier")) (include "clew.receiverKeys" $root) }}
        - {name: receivers, mountPath: /etc/clew-receivers, readOnly: true}
        {{- end }}
        {{- with concat $rpc.mounts $access.mounts $tls.mounts (default list $c.extraVolumeMounts) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- with $c.extraContainers }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  volumes:
    - name: config
      {{- if eq $root.Values.configStorageType "Secret" }}
      secret: {secretName: {{ include "clew.configName" $root }}}
      {{- else }}
      configMap: {name: {{ include "clew.configName" $root }}}
      {{- end }}
    {{- if not (and $isStateful $c.persistence.enabled) }}
    - {name: data, emptyDir: {}}
    {{- end }}
    {{- if and $folder $root.Values.bucket.existingClaim }}
    - {name: bucket, persistentVolumeClaim: {claimName: {{ $root.Values.bucket.existingClaim }}}}
    {{- end }}
    {{- with $root.Values.bucket.existingSecret }}
    {{- if .serviceAccountKey }}
    - name: bucket-secret
      secret:
        secretName: {{ .name }}
        items: [{key: {{ .serviceAccountKey }}, path: service-account.json}]
    {{- end }}
    {{- end }}
    {{- if and (has .role (list "single" "querier")) (include "clew.receiverKeys" $root) }}
    - {name: receivers, secret: {secretName: {{ $root.Values.incidents.existingSecret.name | quote }}}}
    {{- end }}
    {{- with concat $rpc.volumes $access.volumes $tls.volumes (default list $c.extraVolumes) }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end -}}
