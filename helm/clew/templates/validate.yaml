{{/* Rejects values that would render but lose data or never start. Renders nothing. */}}
{{- $distributed := eq .Values.mode "distributed" -}}
{{- $folder := include "clew.bucketFolder" . -}}
{{- if hasPrefix "memory://" .Values.bucket.url -}}
  {{- fail "bucket.url: memory:// loses everything when a pod restarts. Use s3://, gs:// or az://" -}}
{{- end -}}
{{- if $distributed -}}
  {{- if not .Values.bucket.url -}}
    {{- fail "bucket.url: mode: distributed needs a bucket that all pods can reach (s3://, gs:// or az://)" -}}
  {{- end -}}
  {{- if and $folder (not .Values.bucket.existingClaim) -}}
    {{- fail (printf "bucket.url: pods do not share the directory %s. Use a bucket (s3://, gs://, az://), or set bucket.existingClaim to a ReadWriteMany PVC that is mounted there" .Values.bucket.url) -}}
  {{- end -}}
  {{- $metastores := int (include "clew.component" (dict "root" . "role" "metastore") | fromYaml).replicas -}}
  {{- if not (has $metastores (list 3 5 7)) -}}
    {{- fail (printf "metastore.replicas: %d is not allowed. Use 3 or 5: with fewer, the cluster stops when one member fails, and an even number tolerates no more failures than the next lower odd one" $metastores) -}}
  {{- end -}}
  {{- $ingesters := int (include "clew.component" (dict "root" . "role" "ingester") | fromYaml).replicas -}}
  {{- if lt $ingesters 3 -}}
    {{- fail (printf "ingester.replicas: %d is not enough. Use 3 or more: with fewer, Clew cannot accept spans while one ingester is down" $ingesters) -}}
  {{- end -}}
  {{- with .Values.ingester.zones -}}
    {{- if or (lt (len .) 3) (ne (mod $ingesters (len .)) 0) -}}
      {{- fail (printf "ingester.zones: %d zones for %d replicas do not survive the loss of a zone. List three zones or more, and set ingester.replicas to a multiple of their number" (len .) $ingesters) -}}
    {{- end -}}
    {{- range $zone := $.Values.ingester.rollZones -}}
      {{- if not (has $zone $.Values.ingester.zones) -}}
        {{- fail (printf "ingester.rollZones: %s is not in ingester.zones" $zone) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- else -}}
  {{- if ne (int .Values.single.replicas) 1 -}}
    {{- fail "single.replicas: a second process would be a separate store with other traces. Use mode: distributed" -}}
  {{- end -}}
  {{- if and .Values.stopped (not .Values.single.persistence.enabled) -}}
    {{- fail "stopped: without single.persistence.enabled, the process would lose its data when it stops. Install a second release with a volume instead, as for \"Another name\" in docs/operations/kubernetes-migrations.md" -}}
  {{- end -}}
  {{- if and $folder (ne $folder "/var/lib/clew/bucket") (not .Values.bucket.existingClaim) -}}
    {{- fail (printf "bucket.url: the directory %s is lost with the pod. Leave bucket.url empty to store objects on the data volume, or set bucket.existingClaim" .Values.bucket.url) -}}
  {{- end -}}
{{- end -}}
{{- if and .Values.bucket.existingClaim (not $folder) -}}
  {{- fail "bucket.existingClaim: the PVC is mounted at bucket.url, which has to be a directory such as /bucket" -}}
{{- end -}}
{{- with .Values.bucket.existingSecret -}}
  {{- $keys := list .accessKeyIdKey .secretAccessKeyKey .sessionTokenKey .accountKeyKey .serviceAccountKey .sseCustomerKeyKey | compact -}}
  {{- if and $keys (not .name) -}}
    {{- fail "bucket.existingSecret.name: set the name of the secret that holds these keys" -}}
  {{- end -}}
  {{- if and .name (not $keys) -}}
    {{- fail "bucket.existingSecret: set the keys in the secret: accessKeyIdKey and secretAccessKeyKey (s3), accountKeyKey (az) or serviceAccountKey (gs)" -}}
  {{- end -}}
  {{- if ne (empty .accessKeyIdKey) (empty .secretAccessKeyKey) -}}
    {{- fail "bucket.existingSecret: set both accessKeyIdKey and secretAccessKeyKey" -}}
  {{- end -}}
{{- end -}}
{{- range $role := splitList " " (include "clew.roles" .) -}}
  {{- $c := include "clew.component" (dict "root" $ "role" $role) | fromYaml -}}
  {{- $holdsData := has $role (list "single" "metastore" "ingester") -}}
  {{- if and $holdsData $c.autoscaling.enabled -}}
    {{- fail (printf "%s.autoscaling: pods of this role hold data, and an autoscaler would remove them without moving it. Change %s.replicas instead" $role $role) -}}
  {{- end -}}
  {{- if and $c.autoscaling.enabled (gt (int $c.autoscaling.minReplicas) (int $c.autoscaling.maxReplicas)) -}}
    {{- fail (printf "%s.autoscaling: minReplicas is greater than maxReplicas" $role) -}}
  {{- end -}}
  {{- if and $c.autoscaling.enabled (not (or $c.autoscaling.targetCPUUtilizationPercentage $c.autoscaling.targetMemoryUtilizationPercentage $c.autoscaling.triggers)) -}}
    {{- fail (printf "%s.autoscaling: there is no target. Set targetCPUUtilizationPercentage, targetMemoryUtilizationPercentage or triggers" $role) -}}
  {{- end -}}
  {{- if and $c.autoscaling.enabled $c.autoscaling.triggers (ne $c.autoscaling.type "keda") -}}
    {{- fail (printf "%s.autoscaling.triggers: triggers need KEDA. Set type: keda" $role) -}}
  {{- end -}}
  {{- if and $distributed $holdsData (not $c.persistence.enabled) -}}
    {{- fail (printf "%s.persistence.enabled: without a volume, pods lose acknowledged spans when they restart. Leave it true" $role) -}}
  {{- end -}}
  {{- if and $holdsData $c.podDisruptionBudget.enabled (gt (int $c.podDisruptionBudget.maxUnavailable) 1) -}}
    {{- fail (printf "%s.podDisruptionBudget.maxUnavailable: use 1: if two pods are missing, a shard or the metastore may have no majority" $role) -}}
  {{- end -}}
  {{- if not (regexMatch "^[0-9]+s$" $.Values.shutdownDelay) -}}
    {{- fail (printf "shutdownDelay: invalid duration %s. Use whole seconds, such as 5s" $.Values.shutdownDelay) -}}
  {{- end -}}
  {{- $drain := add 35 (trimSuffix "s" $.Values.shutdownDelay | int) -}}
  {{- if lt (int $c.terminationGracePeriodSeconds) (int $drain) -}}
    {{- fail (printf "%s.terminationGracePeriodSeconds: %d seconds are too short. Use %d or more, or Kubernetes kills the process before it has shut down" $role (int $c.terminationGracePeriodSeconds) $drain) -}}
  {{- end -}}
  {{- $limit := dig "limits" "memory" "" $c.resources -}}
  {{- $config := include "clew.config" $ | fromYaml -}}
  {{- if and $limit (has $role (list "single" "ingester")) -}}
    {{- $head := include "clew.bytes" $config.ingester.head_bytes_max | int64 -}}
    {{- $bytes := include "clew.bytes" $limit | int64 -}}
    {{- if and $bytes (lt $bytes (mul 2 $head)) -}}
      {{- fail (printf "%s.resources.limits.memory: %v is too little memory. Use at least twice config.ingester.head_bytes_max (%v), or the process is killed while it writes blocks" $role $limit $config.ingester.head_bytes_max) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- range $key := list "roles" "data_dir" "listen_host" "http_addr" "otlp_grpc_addr" "otlp_http_addr" "rpc_addr" "shutdown_delay" "node" "multitenancy_enabled" -}}
  {{- if hasKey $.Values.config $key -}}
    {{- fail (printf "config.%s: the chart sets this itself. Remove it from config" $key) -}}
  {{- end -}}
{{- end -}}
{{- range $section := list "jaeger" "zipkin" -}}
  {{- range $key, $_ := omit (get $.Values.config $section | default dict) "ui_dir" -}}
    {{- fail (printf "config.%s.%s: the chart sets this itself. Use the values below %s, which also open the ports" $section $key $section) -}}
  {{- end -}}
{{- end -}}
{{- if (.Values.jaeger).udpEnabled -}}
  {{- if not (.Values.jaeger).enabled -}}
    {{- fail "jaeger.udpEnabled: this also needs jaeger.enabled" -}}
  {{- end -}}
  {{- $isChecked := or .Values.multitenancy .Values.access.existingSecret.name .Values.server.tls.clientSecret.name (dig "access" "jwt" "issuer" "" .Values.config) -}}
  {{- if and $isChecked (not .Values.jaeger.udpTenant) -}}
    {{- fail "jaeger.udpTenant: UDP has neither tenants nor credentials. Name the tenant that anybody who reaches the ports may write to, which is single-tenant without multitenancy" -}}
  {{- end -}}
{{- end -}}
{{- if dig "rpc" "tls" "" .Values.config -}}
  {{- fail "config.rpc.tls: use rpc.tls.existingSecret, which also mounts the files, or rpc.tls.allowPlaintext" -}}
{{- end -}}
{{- if dig "server" "tls" "" .Values.config -}}
  {{- fail "config.server.tls: use server.tls.existingSecret, which also mounts the files and adapts the probes" -}}
{{- end -}}
{{- with .Values.server.tls -}}
  {{- if and .clientSecret.name (not .existingSecret.name) -}}
    {{- fail "server.tls.clientSecret: also set server.tls.existingSecret. Client certificates need TLS" -}}
  {{- end -}}
  {{- range $which, $secret := . -}}
    {{- range $key, $value := $secret -}}
      {{- if and $secret.name (not $value) -}}
        {{- fail (printf "server.tls.%s.%s: set the key in the secret" $which $key) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
  {{- if and .existingSecret.name $.Values.monitoring.serviceMonitor.enabled (not (has $.Values.monitoring.serviceMonitor.namespace (list "" $.Release.Namespace))) -}}
    {{- fail "monitoring.serviceMonitor.namespace: with server.tls, leave it empty. The Prometheus operator looks for certificates next to the ServiceMonitor" -}}
  {{- end -}}
{{- end -}}
{{- with .Values.rpc.tls -}}
  {{- if and .existingSecret.name (not (and .existingSecret.caKey .existingSecret.certKey .existingSecret.keyKey .serverName)) -}}
    {{- fail "rpc.tls: set serverName, and caKey, certKey and keyKey of existingSecret" -}}
  {{- end -}}
  {{- if and .existingSecret.name (eq (toString .enabled) "false") -}}
    {{- fail "rpc.tls.enabled: false turns certificates off. Remove it, or rpc.tls.existingSecret.name" -}}
  {{- end -}}
{{- end -}}
{{- if dig "access" "file" "" .Values.config -}}
  {{- fail "config.access.file: use access.existingSecret, which also mounts the file" -}}
{{- end -}}
{{- if dig "access" "admin_token_file" "" .Values.config -}}
  {{- fail "config.access.admin_token_file: use access.adminSecret, which also mounts the file" -}}
{{- end -}}
{{- if and (.Values.access.adminSecret).name .Values.access.existingSecret.name -}}
  {{- fail "access.adminSecret: there is no admin token with access control. Remove it, and add a token to the file in access.existingSecret" -}}
{{- end -}}
{{- if and (dig "access" "jwt" "issuer" "" .Values.config) (not .Values.access.existingSecret.name) -}}
  {{- fail "config.access.jwt: also set access.existingSecret. The pods of the chart need its token to reach Clew" -}}
{{- end -}}
{{- if and .Values.monitoring.datasource.oauthPassThru (not (dig "access" "jwt" "issuer" "" .Values.config)) -}}
  {{- fail "monitoring.datasource.oauthPassThru: also set config.access.jwt, so that Clew accepts the tokens of users" -}}
{{- end -}}
{{- with .Values.access.existingSecret -}}
  {{- if and .name (not (and .fileKey .tokenKey)) -}}
    {{- fail "access.existingSecret: set fileKey and tokenKey" -}}
  {{- end -}}
  {{- if and .name $.Values.monitoring.serviceMonitor.enabled (not (has $.Values.monitoring.serviceMonitor.namespace (list "" $.Release.Namespace))) -}}
    {{- fail "monitoring.serviceMonitor.namespace: with access.existingSecret, leave it empty. The Prometheus operator looks for the token next to the ServiceMonitor" -}}
  {{- end -}}
{{- end -}}
{{- if dig "metastore" "members" "" .Values.config -}}
  {{- fail "config.metastore.members: the chart sets the members itself. Remove it from config" -}}
{{- end -}}
{{- range $key := list "url" "endpoint" -}}
  {{- if dig "bucket" $key "" $.Values.config -}}
    {{- fail (printf "config.bucket.%s: use bucket.%s instead" $key $key) -}}
  {{- end -}}
{{- end -}}
{{- with (.Values.incidents).existingSecret -}}
  {{- if ne (empty .name) (append (omit . "name" | values) (include "clew.receiverKeys" $) | compact | empty) -}}
    {{- fail "incidents.existingSecret: set the name of the secret and at least one of its keys, such as slackUrlKey" -}}
  {{- end -}}
{{- end -}}
{{- range $key := list "webhook_url" "slack_url" -}}
  {{- if dig "querier" "incidents" $key "" $.Values.config -}}
    {{- fail (printf "config.querier.incidents.%s: the URL of a webhook is a credential. Use incidents.existingSecret" $key) -}}
  {{- end -}}
{{- end -}}
{{- range $key := list "webhook_url" "slack_url" "teams_url" "pagerduty_routing_key" -}}
  {{- range dig "querier" "incidents" "receivers" list $.Values.config -}}
    {{- if get . $key -}}
      {{- fail (printf "config.querier.incidents.receivers: %s is a credential. Use incidents.receivers and incidents.existingSecret" $key) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- range $key := list "secret_access_key" "session_token" "account_key" "access_key_id" "sse_customer_key" -}}
  {{- if dig "bucket" $key "" $.Values.config -}}
    {{- fail (printf "config.bucket.%s: do not put credentials into values. Use bucket.existingSecret" $key) -}}
  {{- end -}}
{{- end -}}
{{- if ne .Values.configStorageType "Secret" -}}
  {{- range regexFindAll "(?i)\"(authorization|hash_key|client_secret)\":\"[^\"]+" (toJson .Values.config) -1 -}}
    {{- if not (contains "${" .) -}}
      {{- fail (printf "config: %s is a credential, and would be in a ConfigMap. Write ${NAME} instead, and set that variable from a secret with global.extraEnv" (regexFind "\\w+" .)) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- range (include "clew.statefulSets" . | fromYaml).sets -}}
  {{- if gt (len .name) 52 -}}
    {{- fail (printf "ingester.zones: the name of StatefulSet %s has %d characters, and Kubernetes allows 52. Use a shorter release name or fullnameOverride" .name (len .name)) -}}
  {{- end -}}
  {{- $c := include "clew.component" (dict "root" $ "role" .role) | fromYaml -}}
  {{- include "clew.keepsClaims" (dict "root" $ "role" .role "name" .name "persistence" $c.persistence) -}}
{{- end -}}
{{- if and .Values.networkPolicy.enabled .Values.networkPolicy.queryFrom (not .Values.networkPolicy.metricsFrom) -}}
  {{- fail "networkPolicy.metricsFrom: queries and metrics share port 3200, so queryFrom needs metricsFrom, too. Those who may scrape can also query" -}}
{{- end -}}
{{- if and .Values.multitenancy .Values.monitoring.datasource.enabled (not .Values.monitoring.datasource.tenant) -}}
  {{- fail "monitoring.datasource.tenant: set the tenant, which every query needs with multitenancy" -}}
{{- end -}}
{{- range $what, $ingress := .Values.ingress -}}
  {{- if and $ingress.enabled (not $ingress.hosts) -}}
    {{- fail (printf "ingress.%s.hosts: set at least one host. Without it, all hosts of the controller would lead to Clew" $what) -}}
  {{- end -}}
{{- end -}}
{{- range $what, $route := .Values.gateway -}}
  {{- if and $route.enabled (not $route.parentRefs) -}}
    {{- fail (printf "gateway.%s.parentRefs: set the Gateway that the route is attached to" $what) -}}
  {{- end -}}
{{- end -}}
{{- if and .Values.collector.enabled .Values.multitenancy (not .Values.collector.tenant) -}}
  {{- fail "collector.tenant: set the tenant, which every sender needs with multitenancy" -}}
{{- end -}}
{{- if and .Values.multitenancy .Values.prober.enabled (not .Values.prober.tenant) -}}
  {{- fail "prober.tenant: set the tenant, which every sender needs with multitenancy" -}}
{{- end -}}
