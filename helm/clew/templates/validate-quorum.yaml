{{/* Refuses a rolling update that would cost a raft group its majority. Kubernetes replaces the pods of a `Parallel`
     StatefulSet from the highest ordinal down, and waits neither for lower ones nor for other StatefulSets.
     Renders nothing. */}}
{{- if and (eq .Values.mode "distributed") (not .Values.stopped) -}}
{{- range $roles := list (list "metastore") (list "ingester" "single") -}}
  {{- $pods := (include "clew.degradedPods" (dict "root" $ "roles" $roles) | fromYaml).pods -}}
  {{- $ready := list -}}
  {{- $down := list -}}
  {{- range $pods -}}
    {{- if .isReady }}{{ $ready = append $ready . }}{{ else }}{{ $down = append $down . }}{{ end -}}
  {{- end -}}
  {{- /* Any three ingesters may share a shard. */ -}}
  {{- $voters := ternary (len $pods) 3 (has "metastore" $roles) -}}
  {{- $quorum := add1 (div $voters 2) -}}
  {{- /* Without a majority there is nothing to protect, and this upgrade may be the repair. */ -}}
  {{- if ge (len $ready) $quorum -}}
    {{- range $pod := reverse $ready -}}
      {{- $ignored := list -}}
      {{- range $down -}}
        {{- if or (ne .set $pod.set) (lt (int .ordinal) (int $pod.ordinal)) }}{{ $ignored = append $ignored .name }}{{ end -}}
      {{- end -}}
      {{- if and $pod.isRolled (ge (len $ignored) (sub $voters $quorum)) -}}
        {{- $group := ternary "the metastore" "shards" (has "metastore" $roles) -}}
        {{- fail (printf "this upgrade would restart %s while other pods are not ready (%s), which can leave %s without a majority. Wait until they are ready. If they need this upgrade, add --set %s.updateStrategy.type=OnDelete, delete only those pods, and upgrade without that flag once they are ready; see \"Upgrade while a pod is down\" in docs/operations/kubernetes-upgrades.md" $pod.name (join ", " $ignored) $group $pod.role) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}
