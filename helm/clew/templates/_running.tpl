{{/* What runs of this release now. `lookup` answers only where helm talks to a cluster: with `helm
     template` nothing is found, and nothing is refused. */}}

{{/* The StatefulSets of the release, as YAML: under `sets` a list of {name, role, app, replicas,
     replicasWithData, isKept, bucketClaim}. */}}
{{- define "clew.running" -}}
{{- $sets := list -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
  {{- $labels := default dict .metadata.labels -}}
  {{- $role := get $labels "app.kubernetes.io/component" -}}
  {{- $isOurs := and (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (eq (get $labels "app.kubernetes.io/part-of") "clew") -}}
  {{- if and $isOurs (has $role (list "single" "metastore" "ingester")) -}}
    {{- $bucketClaim := "" -}}
    {{- range .spec.template.spec.volumes -}}
      {{- if eq .name "bucket" }}{{ $bucketClaim = dig "persistentVolumeClaim" "claimName" "" . }}{{ end -}}
    {{- end -}}
    {{- $annotations := default dict .metadata.annotations -}}
    {{- $sets = append $sets (dict
          "name" .metadata.name
          "role" $role
          "app" (get $labels "app.kubernetes.io/name")
          "replicas" (int .spec.replicas)
          "replicasWithData" (get $annotations "clew.dev/replicas" | default .spec.replicas | int)
          "isKept" (eq (get $annotations "helm.sh/resource-policy") "keep")
          "bucketClaim" $bucketClaim) -}}
  {{- end -}}
{{- end -}}
{{- toYaml (dict "sets" $sets) -}}
{{- end -}}

{{/* The servers that run or are about to, as YAML: under `servers` a list of {certificate, allowsPlaintext, secrets}.
     `certificate` is as in `clew.rpcCertificate`. Pods count as well as templates, because a rolling update may be
     unfinished, and zones wait for their turn. */}}
{{- define "clew.runningServers" -}}
{{- $pods := (lookup "v1" "Pod" .Release.Namespace "").items | default list -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
  {{- if int .spec.replicas }}{{ $pods = append $pods .spec.template }}{{ end -}}
{{- end -}}
{{- $servers := list -}}
{{- range $pods -}}
  {{- $labels := default dict .metadata.labels -}}
  {{- $isOurs := and (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (eq (get $labels "app.kubernetes.io/part-of") "clew") -}}
  {{- $isServer := has (get $labels "app.kubernetes.io/component") (list "single" "metastore" "ingester" "distributor" "compactor" "querier") -}}
  {{- $hasEnded := or .metadata.deletionTimestamp (has (dig "status" "phase" "" .) (list "Succeeded" "Failed")) -}}
  {{- if and $isOurs $isServer (not $hasEnded) -}}
    {{- $env := dict -}}
    {{- range .spec.containers }}{{ range .env }}{{ $_ := set $env .name .value }}{{ end }}{{ end -}}
    {{- $secrets := list -}}
    {{- range .spec.volumes }}{{ with .secret }}{{ $secrets = append $secrets .secretName }}{{ end }}{{ end -}}
    {{- $certificate := ternary "generated" (get $env "CLEW_RPC_TLS_SERVER_NAME") (has (include "clew.generatedRpcSecretName" $) $secrets) -}}
    {{- $allowsPlaintext := or (not $certificate) (hasKey $env "CLEW_RPC_TLS_ALLOW_PLAINTEXT") -}}
    {{- $servers = append $servers (dict "certificate" $certificate "allowsPlaintext" $allowsPlaintext "secrets" $secrets) -}}
  {{- end -}}
{{- end -}}
{{- toYaml (dict "servers" (uniq $servers)) -}}
{{- end -}}

{{/* The settings that the pods of the release run with, as YAML. */}}
{{- define "clew.runningConfig" -}}
{{- $found := lookup "v1" "ConfigMap" .Release.Namespace (include "clew.configName" .) -}}
{{- if $found -}}
{{- get (default dict $found.data) "clew.yaml" -}}
{{- else -}}
{{- $found = lookup "v1" "Secret" .Release.Namespace (include "clew.configName" .) -}}
{{- get (default dict $found.data) "clew.yaml" | b64dec -}}
{{- end -}}
{{- end -}}

{{/* The StatefulSets that this upgrade removes, as YAML: a list of names under `names`. */}}
{{- define "clew.leaving" -}}
{{- $stay := list -}}
{{- range (include "clew.statefulSets" . | fromYaml).sets }}{{ $stay = append $stay .name }}{{ end -}}
{{- $names := list -}}
{{- range (include "clew.running" . | fromYaml).sets -}}
  {{- if and (has .role (list "single" "ingester")) (not (has .name $stay)) }}{{ $names = append $names .name }}{{ end -}}
{{- end -}}
{{- toYaml (dict "names" $names) -}}
{{- end -}}

{{/* The pods of some roles that this upgrade keeps, or none if all are ready: (dict "root" $ "roles" list).
     As YAML: under `pods` a list of {name, role, set, ordinal, isReady, isRolled}. `isRolled` says that this upgrade
     replaces the pod under the chart's own update strategy. */}}
{{- define "clew.degradedPods" -}}
{{- $root := .root -}}
{{- $sets := list -}}
{{- $isDegraded := false -}}
{{- range $set := (include "clew.statefulSets" $root | fromYaml).sets -}}
  {{- if has .role $.roles -}}
    {{- with lookup "apps/v1" "StatefulSet" $root.Release.Namespace .name -}}
      {{- $sets = append $sets (set $set "running" .) -}}
      {{- if lt (dig "status" "readyReplicas" 0 . | int) (int .spec.replicas) }}{{ $isDegraded = true }}{{ end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $pods := list -}}
{{- range $set := ternary $sets list $isDegraded -}}
  {{- $component := include "clew.component" (dict "root" $root "role" .role) | fromYaml -}}
  {{- $checksum := include "clew.podChecksum" (merge (dict "root" $root "component" $component) .) -}}
  {{- $spec := .running.spec -}}
  {{- $isChanged := ne $checksum (dig "metadata" "annotations" "checksum/pod" "" $spec.template) -}}
  {{- $wasPaused := or (eq $spec.updateStrategy.type "OnDelete") (dig "rollingUpdate" "partition" 0 $spec.updateStrategy) -}}
  {{- $hasTurn := or (not .zone) (has .zone $root.Values.ingester.rollZones) -}}
  {{- $startsUpdate := and (or $isChanged $wasPaused) $hasTurn (not $component.updateStrategy) -}}
  {{- range $ordinal := min .replicas $spec.replicas | int | until -}}
    {{- $name := printf "%s-%d" $set.name $ordinal -}}
    {{- $pod := lookup "v1" "Pod" $root.Release.Namespace $name -}}
    {{- $isReady := false -}}
    {{- range dig "status" "conditions" list $pod -}}
      {{- if and (eq .type "Ready") (eq .status "True") }}{{ $isReady = not $pod.metadata.deletionTimestamp }}{{ end -}}
    {{- end -}}
    {{- $isRolled := and $startsUpdate (ne $checksum (dig "metadata" "annotations" "checksum/pod" "" $pod)) -}}
    {{- $pods = append $pods (dict "name" $name "role" $set.role "set" $set.name "ordinal" $ordinal "isReady" $isReady "isRolled" $isRolled) -}}
  {{- end -}}
{{- end -}}
{{- toYaml (dict "pods" $pods) -}}
{{- end -}}

{{/* Refuses what would change the PVCs of a StatefulSet that is there, which Kubernetes does not allow:
     (dict "root" $ "role" "ingester" "name" "…" "persistence" map) */}}
{{- define "clew.keepsClaims" -}}
{{- $found := lookup "apps/v1" "StatefulSet" .root.Release.Namespace .name -}}
{{- if $found -}}
  {{- $claim := dict -}}
  {{- $labels := dict -}}
  {{- $annotations := dict -}}
  {{- range default list $found.spec.volumeClaimTemplates -}}
    {{- if eq .metadata.name "data" -}}
      {{- $claim = .spec -}}
      {{- $labels = default dict .metadata.labels -}}
      {{- $annotations = default dict .metadata.annotations -}}
    {{- end -}}
  {{- end -}}
  {{- $was := "" -}}
  {{- if $claim -}}
    {{- $was = printf "%s, storage class %s, %s" (dig "resources" "requests" "storage" "" $claim) (dig "storageClassName" "" $claim | default "of the cluster") (dig "accessModes" list $claim | join " ") -}}
  {{- end -}}
  {{- $is := "" -}}
  {{- if .persistence.enabled -}}
    {{- $size := .persistence.size -}}
    {{- if eq (include "clew.bytes" $size) (dig "resources" "requests" "storage" "" $claim | include "clew.bytes") -}}
      {{- $size = dig "resources" "requests" "storage" "" $claim -}}
    {{- end -}}
    {{- $is = printf "%s, storage class %s, %s" $size (.persistence.storageClass | default .root.Values.global.storageClass | default "of the cluster") (.persistence.accessModes | join " ") -}}
  {{- end -}}
  {{- $replace := printf "replace the StatefulSet around its running pods (kubectl delete statefulset %s --namespace %s --cascade=orphan), see \"Larger disks\" in docs/operations/kubernetes-upgrades.md" .name .root.Release.Namespace -}}
  {{- if ne $was $is -}}
    {{- fail (printf "%s.persistence: Kubernetes cannot change the PVCs of StatefulSet %s from (%s) to (%s). Either set %s.persistence.size, .storageClass and .accessModes to what the release has (another preset has other sizes), or %s" .role .name (default "none" $was) (default "none" $is) .role $replace) -}}
  {{- end -}}
  {{- if $claim -}}
    {{- range $key, $was := dict "labels" $labels "annotations" $annotations -}}
      {{- $is := default dict (get $.persistence $key) -}}
      {{- if ne (toJson $was) (toJson $is) -}}
        {{- fail (printf "%s.persistence.%s: Kubernetes cannot change the %s of the PVCs of StatefulSet %s from %s to %s. Set them back, and change those of the PVCs themselves (kubectl get pvc). For PVCs of future pods, too, %s" $.role $key $key $.name (toJson $was) (toJson $is) $replace) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}
