{{/* What a role is made of: its values, and the preset's where they say nothing, as YAML.
     (dict "root" $ "role" "ingester") */}}
{{- define "clew.component" -}}
{{- $preset := index (.root.Files.Get (printf "presets/%s.yaml" .root.Values.preset) | fromYaml) .role | default dict -}}
{{- $given := deepCopy (index .root.Values .role) -}}
{{- $replicas := default (default 1 $preset.replicas) $given.replicas | int -}}
{{- $_ := set $given "replicas" $replicas -}}
{{- if not $given.resources }}{{ $_ := set $given "resources" (default dict $preset.resources) }}{{ end -}}
{{- if $given.persistence -}}
{{- $size := default (dig "persistence" "size" "10Gi" $preset) $given.persistence.size -}}
{{- $_ := set $given.persistence "size" $size -}}
{{- end -}}
{{- $_ := set $given "headBytes" (default "" $preset.headBytes) -}}
{{- $_ := set $given "cacheBytes" (default "" $preset.cacheBytes) -}}
{{- toYaml $given -}}
{{- end -}}

{{/* The StatefulSets of the ingesters, as YAML: a list of {name, zone, replicas} under `sets`. */}}
{{- define "clew.ingesterSets" -}}
{{- $component := include "clew.component" (dict "root" . "role" "ingester") | fromYaml -}}
{{- $name := include "clew.roleName" (dict "root" . "role" "ingester") -}}
{{- $replicas := int $component.replicas -}}
{{- $sets := list -}}
{{- if .Values.ingester.zones -}}
{{- range .Values.ingester.zones -}}
{{- $sets = append $sets (dict "name" (printf "%s-%s" $name .) "zone" . "replicas" (div $replicas (len $.Values.ingester.zones))) -}}
{{- end -}}
{{- else -}}
{{- $sets = append $sets (dict "name" $name "zone" "" "replicas" $replicas) -}}
{{- end -}}
{{- toYaml (dict "sets" $sets) -}}
{{- end -}}

{{/* All StatefulSets, as YAML: a list of {name, role, zone, replicas} under `sets`. */}}
{{- define "clew.statefulSets" -}}
{{- $sets := list -}}
{{- range $role := splitList " " (include "clew.roles" .) -}}
{{- if eq $role "ingester" -}}
{{- range (include "clew.ingesterSets" $ | fromYaml).sets }}{{ $sets = append $sets (set . "role" $role) }}{{ end -}}
{{- else if has $role (list "single" "metastore") -}}
{{- $context := dict "root" $ "role" $role -}}
{{- $replicas := (include "clew.component" $context | fromYaml).replicas -}}
{{- $sets = append $sets (dict "name" (include "clew.roleName" $context) "role" $role "zone" "" "replicas" $replicas) -}}
{{- end -}}
{{- end -}}
{{- toYaml (dict "sets" $sets) -}}
{{- end -}}

{{/* The address of all interfaces. */}}
{{- define "clew.anyAddress" -}}
{{ ternary "[::]" "0.0.0.0" .Values.global.ipv6 }}
{{- end -}}

{{/* The settings of every process, as YAML. */}}
{{- define "clew.config" -}}
{{- $single := include "clew.component" (dict "root" . "role" "single") | fromYaml -}}
{{- $ingester := include "clew.component" (dict "root" . "role" "ingester") | fromYaml -}}
{{- $querier := include "clew.component" (dict "root" . "role" "querier") | fromYaml -}}
{{- $isSingle := eq .Values.mode "single" -}}
{{- $any := include "clew.anyAddress" . -}}
{{- $bucket := dict -}}
{{- with .Values.bucket -}}
{{- if .url }}{{ $_ := set $bucket "url" .url }}{{ end -}}
{{- if .endpoint }}{{ $_ := set $bucket "endpoint" .endpoint }}{{ end -}}
{{- if .region }}{{ $_ := set $bucket "region" .region }}{{ end -}}
{{- if hasPrefix "s3://" .url }}{{ $_ := set $bucket "path_style" .pathStyle }}{{ end -}}
{{- if .accountName }}{{ $_ := set $bucket "account_name" .accountName }}{{ end -}}
{{- if .existingSecret.serviceAccountKey }}{{ $_ := set $bucket "service_account_path" "/etc/clew-bucket/service-account.json" }}{{ end -}}
{{- end -}}
{{- $config := dict
      "data_dir" "/var/lib/clew"
      "http_addr" (printf "%s:3200" $any)
      "otlp_grpc_addr" (printf "%s:4317" $any)
      "otlp_http_addr" (printf "%s:4318" $any)
      "rpc_addr" (ternary "127.0.0.1:9095" (printf "%s:9095" $any) $isSingle)
      "shutdown_delay" .Values.shutdownDelay
      "multitenancy_enabled" .Values.multitenancy
      "telemetry" (dict "log_format" "json")
      "ingester" (dict "head_bytes_max" (ternary $single.headBytes $ingester.headBytes $isSingle))
      "querier" (dict "cache_bytes" (ternary $single.cacheBytes $querier.cacheBytes $isSingle)) -}}
{{- if $bucket }}{{ $_ := set $config "bucket" $bucket }}{{ end -}}
{{- /* Also while the files are empty, so that the first SLO or rule needs no restart. */ -}}
{{- $_ := set $config.querier "slo" (dict "path" "/etc/clew/slos.yaml") -}}
{{- $_ := set $config "distributor" (dict "redaction" (dict "file" "/etc/clew/redaction.yaml")) -}}
{{- /* Only what differs from the defaults, so that the pods of the last release still start during an upgrade. */ -}}
{{- $incidents := dict -}}
{{- with .Values.incidents -}}
{{- if eq (toString .enabled) "false" }}{{ $_ := set $incidents "enabled" false }}{{ end -}}
{{- with .alertmanagers }}{{ $_ := set $incidents "alertmanagers" . }}{{ end -}}
{{- if or .pinnedBytesMax (eq (toString .pinnedBytesMax) "0") }}{{ $_ := set $incidents "pinned_bytes_max" .pinnedBytesMax }}{{ end -}}
{{- with .mutes }}{{ $_ := set $incidents "mutes" . }}{{ end -}}
{{- $receivers := list -}}
{{- range $given := .receivers -}}
{{- $receiver := pick $given "name" "alertmanagers" "tenants" "environments" "owners" "severities" -}}
{{- with $given.pagerdutyUrl }}{{ $_ := set $receiver "pagerduty_url" . }}{{ end -}}
{{- if $given.sloAlerts }}{{ $_ := set $receiver "slo_alerts" true }}{{ end -}}
{{- range $key, $setting := dict "webhookUrlKey" "webhook_url_file" "slackUrlKey" "slack_url_file" "teamsUrlKey" "teams_url_file" "pagerdutyRoutingKeyKey" "pagerduty_routing_key_file" "authorizationKey" "authorization_file" -}}
{{- with get $given $key }}{{ $_ := set $receiver $setting (printf "/etc/clew-receivers/%s" .) }}{{ end -}}
{{- end -}}
{{- $receivers = append $receivers $receiver -}}
{{- end -}}
{{- with $receivers }}{{ $_ := set $incidents "receivers" . }}{{ end -}}
{{- end -}}
{{- with $incidents }}{{ $_ := set $config.querier "incidents" . }}{{ end -}}
{{- if .Values.access.existingSecret.name }}{{ $_ := set $config "access" (dict "file" "/etc/clew-access/access.yaml") }}{{ end -}}
{{- if .Values.server.tls.existingSecret.name -}}
{{- $tls := dict "cert_file" "/etc/clew-server-tls/tls.crt" "key_file" "/etc/clew-server-tls/tls.key" -}}
{{- if .Values.server.tls.clientSecret.name }}{{ $_ := set $tls "client_ca_file" "/etc/clew-client-tls/ca.crt" }}{{ end -}}
{{- $_ := set $config "server" (dict "tls" $tls) -}}
{{- end -}}
{{- $preset := .Files.Get (printf "presets/%s.yaml" .Values.preset) | fromYaml -}}
{{- with dig (ternary "single" "compactor" $isSingle) "compaction" dict $preset }}{{ $_ := set $config "compactor" . }}{{ end -}}
{{- if not $isSingle -}}
{{- $metastore := include "clew.component" (dict "root" . "role" "metastore") | fromYaml -}}
{{- $name := include "clew.roleName" (dict "root" . "role" "metastore") -}}
{{- $members := list -}}
{{- range until (int $metastore.replicas) -}}
{{- $members = append $members (printf "%s-%d.%s-headless.%s:9095" $name . $name (include "clew.domain" $)) -}}
{{- end -}}
{{- $_ := set $config "metastore" (dict "members" $members "shards" (int $preset.shards)) -}}
{{- end -}}
{{- toYaml (mergeOverwrite $config (include "clew.protocolConfig" . | fromYaml) (deepCopy .Values.config)) -}}
{{- end -}}

{{/* The checksum of the settings that a role reads, so that the others do not restart its pods:
     (dict "root" $ "role" "querier") */}}
{{- define "clew.configChecksum" -}}
{{- $config := include "clew.config" .root | fromYaml -}}
{{- $all := list "distributor" "ingester" "metastore" "compactor" "querier" -}}
{{- $roles := list .role -}}
{{- if eq .role "single" -}}
{{- $roles = ternary $all (list "distributor" "ingester" "querier") (eq .root.Values.mode "single") -}}
{{- end -}}
{{- /* What roles read from the sections of others. */ -}}
{{- $borrowed := dict "metastore" (list "members") -}}
{{- if has .role (list "querier" "compactor") }}{{ $_ := set $borrowed "ingester" (list "replace_ids") }}{{ end -}}
{{- if has "querier" $roles }}{{ $_ := set $borrowed "compactor" (list "retention" "sampling") }}{{ end -}}
{{- $weight := dig "querier" "query" "weight_attribute" "" $config -}}
{{- if and $weight (has .role (list "ingester" "compactor")) }}{{ $_ := set $config "weight_attribute" $weight }}{{ end -}}
{{- if has .role (list "distributor" "metastore") }}{{ $_ := unset $config "span_metrics" }}{{ end -}}
{{- if not (has .role (list "single" "distributor" "querier")) }}{{ $config = omit $config "jaeger" "zipkin" }}{{ end -}}
{{- range $section := $all -}}
{{- if not (has $section $roles) -}}
{{- $read := dict -}}
{{- range $key, $value := get $config $section | default dict -}}
{{- if has $key (get $borrowed $section | default list) }}{{ $_ := set $read $key $value }}{{ end -}}
{{- end -}}
{{- $_ := set $config $section $read -}}
{{- end -}}
{{- end -}}
{{- toYaml $config | sha256sum -}}
{{- end -}}

{{/* The name of the object that holds clew.yaml. */}}
{{- define "clew.configName" -}}
{{ include "clew.fullname" . }}-config
{{- end -}}

{{/* Environment variables from the keys of a secret: (list "name" (dict "VARIABLE" "key")) */}}
{{- define "clew.secretEnv" -}}
{{- range $variable, $key := last . }}
{{- if $key }}
- name: {{ $variable }}
  valueFrom: {secretKeyRef: {name: {{ first $ | quote }}, key: {{ $key | quote }}}}
{{- end }}
{{- end }}
{{- end -}}

{{/* The credentials of the bucket, as environment variables of a container. */}}
{{- define "clew.bucketEnv" -}}
{{- with .Values.bucket.existingSecret -}}
{{- include "clew.secretEnv" (list .name (dict
      "CLEW_BUCKET_ACCESS_KEY_ID" .accessKeyIdKey
      "CLEW_BUCKET_SECRET_ACCESS_KEY" .secretAccessKeyKey
      "CLEW_BUCKET_SESSION_TOKEN" .sessionTokenKey
      "CLEW_BUCKET_SSE_CUSTOMER_KEY" .sseCustomerKeyKey
      "CLEW_BUCKET_ACCOUNT_KEY" .accountKeyKey)) -}}
{{- end -}}
{{- end -}}

{{/* Not empty if `incidents.receivers` have keys in the secret. */}}
{{- define "clew.receiverKeys" -}}
{{- range (.Values.incidents).receivers -}}
{{- list .webhookUrlKey .slackUrlKey .teamsUrlKey .pagerdutyRoutingKeyKey .authorizationKey | compact | join "" -}}
{{- end -}}
{{- end -}}

{{/* The secrets of the other receivers of incidents, as environment variables. */}}
{{- define "clew.incidentsEnv" -}}
{{- with (.Values.incidents).existingSecret -}}
{{- include "clew.secretEnv" (list .name (dict
      "CLEW_QUERIER_INCIDENTS_WEBHOOK_URL" .webhookUrlKey
      "CLEW_QUERIER_INCIDENTS_WEBHOOK_HEADERS" .webhookHeadersKey
      "CLEW_QUERIER_INCIDENTS_SLACK_URL" .slackUrlKey
      "CLEW_QUERIER_INCIDENTS_ALERTMANAGER_HEADERS" .alertmanagerHeadersKey)) -}}
{{- end -}}
{{- end -}}
