{{/* Refuses upgrades that would separate a running release from its data. Renders nothing. */}}
{{- $fullname := include "clew.fullname" . -}}
{{- $sets := (include "clew.running" . | fromYaml).sets -}}
{{- $busy := list -}}
{{- $roles := list -}}
{{- range $sets -}}
  {{- $roles = append $roles .role -}}
  {{- if int .replicas }}{{ $busy = append $busy .role }}{{ end -}}
{{- end -}}
{{- $had := include "clew.runningConfig" . | fromYaml -}}
{{- $members := dig "metastore" "members" list $had -}}
{{- /* A metastore can outlast the settings of its cluster: running after a rollback, stopped after a migration. */ -}}
{{- $isCluster := and (has "metastore" $roles) (or (not $had) $members (has "metastore" $busy)) -}}
{{- $stop := printf "helm upgrade %s helm/clew --namespace %s --reset-then-reuse-values --set stopped=true" .Release.Name .Release.Namespace -}}

{{- /* Names are in the labels that select pods, and in those of claims. */ -}}
{{- range $sets -}}
  {{- if ne .app (include "clew.name" $) -}}
    {{- fail (printf "nameOverride: this release runs as %s, and a running release cannot change its name. Set nameOverride: %s. For another name see \"Another name\" in docs/operations/kubernetes-migrations.md" .app .app) -}}
  {{- end -}}
  {{- $prefix := ternary .name (trimSuffix "-metastore" .name) (eq .role "single") -}}
  {{- if and (has .role (list "single" "metastore")) (ne $prefix $fullname) -}}
    {{- fail (printf "fullnameOverride: the objects and disks of this release are called %s, and under the name %s it would start without its data. Set fullnameOverride: %s. For another name see \"Another name\" in docs/operations/kubernetes-migrations.md" $prefix $fullname $prefix) -}}
  {{- end -}}
{{- end -}}

{{- $distributed := eq .Values.mode "distributed" -}}
{{- if and $distributed (has "single" $roles) (not $isCluster) -}}
  {{- if or (not .Values.single.keep) (has "single" $busy) -}}
    {{- fail (printf "mode: this release runs as one process, and a new cluster would start without its data. To take the data over, back up the catalog, stop the process (%s), and upgrade with mode: distributed and single.keep: true; see \"From one process to a cluster\" in docs/operations/kubernetes-migrations.md" $stop) -}}
  {{- end -}}
{{- end -}}
{{- if and (not $distributed) $isCluster -}}
  {{- if or (not (has "single" $roles)) $busy -}}
    {{- fail "mode: this release runs as a cluster, and one new process would start without its data. Set mode: distributed. To end up with one process, move the data to it first; see \"From a cluster to one process\" in docs/operations/kubernetes-migrations.md" -}}
  {{- end -}}
{{- end -}}

{{- if and $distributed (has "ingester" $roles) -}}
  {{- $staying := 0 -}}
  {{- $kept := list -}}
  {{- range $new := (include "clew.ingesterSets" . | fromYaml).sets -}}
    {{- $kept = append $kept $new.name -}}
    {{- range $sets }}{{ if eq .name $new.name }}{{ $staying = add $staying (min (int .replicas) (int $new.replicas)) }}{{ end }}{{ end -}}
  {{- end -}}
  {{- range $sets -}}
    {{- if and (eq .role "ingester") (not (has .name $kept)) (lt (int $staying) 3) -}}
      {{- fail (printf "ingester.zones: this upgrade would remove StatefulSet %s, and fewer than three running ingesters would be left to take over its data. Set ingester.zones back, or move the data pod by pod; see \"Zones on a running cluster\" in docs/operations/kubernetes-migrations.md" .name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- if and $distributed $isCluster (not (has "metastore" $busy)) -}}
  {{- $counts := dict -}}
  {{- range (include "clew.statefulSets" . | fromYaml).sets }}{{ $_ := set $counts .name .replicas }}{{ end -}}
  {{- range $sets -}}
    {{- if and (ne .role "metastore") (not .replicas) (lt (get $counts .name | int) (int .replicasWithData)) -}}
      {{- fail (printf "this upgrade would remove pods of StatefulSet %s, whose data cannot move while the release is stopped. Start the release with all %d of them first; see \"Stop a release\" in docs/operations/kubernetes-upgrades.md" .name (int .replicasWithData)) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- if and $distributed $isCluster (not .Values.stopped) -}}
  {{- $certificate := include "clew.rpcCertificate" . -}}
  {{- $secret := include "clew.generatedRpcSecretName" . -}}
  {{- range (include "clew.runningServers" . | fromYaml).servers -}}
    {{- $change := "" -}}
    {{- if and (not $certificate) (not .allowsPlaintext) -}}
      {{- fail "rpc.tls.enabled: to turn certificates off, first upgrade with rpc.tls.allowPlaintext: true, because the running pods refuse pods without them; see \"Certificates between pods\" in docs/operations/kubernetes.md" -}}
    {{- else if and $certificate .certificate (ne .certificate $certificate) -}}
      {{- $change = printf "change the serverName from %s to %s" .certificate $certificate -}}
      {{- if has "generated" (list .certificate $certificate) }}{{ $change = "change between generated certificates and your own" }}{{ end -}}
    {{- else if and (eq .certificate "generated") $certificate (not (lookup "v1" "Secret" $.Release.Namespace $secret)) -}}
      {{- $change = printf "replace the missing secret %s" $secret -}}
    {{- end -}}
    {{- if $change -}}
      {{- fail (printf "rpc.tls: to %s, stop the release first, because old and new pods cannot talk to each other. Stop it (%s), wait until its pods are gone, and upgrade then; see \"Stop a release\" in docs/operations/kubernetes-upgrades.md" $change $stop) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- /* After a rollback to one process, the settings no longer say anything about the cluster. */ -}}
{{- if and $had $sets (or $members (not $isCluster)) -}}
  {{- $is := include "clew.bucketLocation" .Values.bucket -}}
  {{- range $sets -}}
    {{- /* An account that only one side names may come from the environment. */ -}}
    {{- $account := and $.Values.bucket.accountName (dig "bucket" "account_name" "" $had | default $.Values.bucket.accountName) -}}
    {{- $was := include "clew.bucketLocation" (dict "url" (dig "bucket" "url" "" $had) "accountName" $account "existingClaim" .bucketClaim) -}}
    {{- if and (int .replicas) (ne $was $is) (not $.Values.stopped) -}}
      {{- fail (printf "bucket.url: this release keeps its objects in %s, and would not find them in %s. Set the values of bucket back, or stop the release (%s), copy the objects and upgrade then; see \"Another bucket\" in docs/operations/kubernetes-migrations.md" $was $is $stop) -}}
    {{- end -}}
  {{- end -}}
  {{- $new := dig "metastore" "members" list (include "clew.config" . | fromYaml) -}}
  {{- if and $members $new (ne (len $members) (len $new)) -}}
    {{- fail (printf "metastore.replicas: a cluster cannot change the number of its members from %d to %d. Set metastore.replicas back" (len $members) (len $new)) -}}
  {{- end -}}
  {{- if and $members $new (ne (toJson $members) (toJson $new)) -}}
    {{- fail (printf "global.clusterDomain: the members of the metastore know each other as %s, and these names cannot change to %s. Set global.clusterDomain back" (first $members) (first $new)) -}}
  {{- end -}}
{{- end -}}
