{{/* What protects the data from `helm rollback`, which renders nothing and so skips all validation. */}}

{{- define "clew.layoutName" -}}
{{ include "clew.fullname" . }}-layout
{{- end -}}

{{/* The values that tie a release to its data, and that only a migration can change: a YAML map of texts. */}}
{{- define "clew.layout" -}}
{{- $layout := dict "mode" .Values.mode "bucket" (include "clew.bucketLocation" .Values.bucket) -}}
{{- if eq .Values.mode "distributed" -}}
  {{- /* Pods that have certificates and allow plain text can replace both other kinds, and be replaced by them. */ -}}
  {{- $certificate := include "clew.rpcCertificate" . -}}
  {{- if not (and $certificate (include "clew.rpcAllowsPlaintext" .)) }}{{ $_ := set $layout "rpc.tls" (default "off" $certificate) }}{{ end -}}
  {{- with $certificate }}{{ $_ := set $layout "rpc.tls.certificate" . }}{{ end -}}
  {{- $_ := set $layout "ingester.zones" (sortAlpha (deepCopy .Values.ingester.zones) | join ", " | default "none") -}}
{{- end -}}
{{- range (include "clew.statefulSets" . | fromYaml).sets -}}
  {{- $claim := (include "clew.component" (dict "root" $ "role" .role) | fromYaml).persistence -}}
  {{- $text := "none" -}}
  {{- if $claim.enabled -}}
    {{- $class := $claim.storageClass | default $.Values.global.storageClass | default "of the cluster" -}}
    {{- $text = printf "%s bytes, storage class %s, %s" (include "clew.bytes" $claim.size) $class (join " " $claim.accessModes) -}}
    {{- with $claim.labels }}{{ $text = printf "%s, labels %s" $text (toJson .) }}{{ end -}}
    {{- with $claim.annotations }}{{ $text = printf "%s, annotations %s" $text (toJson .) }}{{ end -}}
  {{- end -}}
  {{- $_ := set $layout (printf "%s.persistence" .role) $text -}}
{{- end -}}
{{- toYaml $layout -}}
{{- end -}}

{{/* The StatefulSets that every revision of the release has, separated by spaces. No rollback deletes them. */}}
{{- define "clew.originalSets" -}}
{{- $names := list -}}
{{- range (include "clew.statefulSets" . | fromYaml).sets }}{{ $names = append $names .name }}{{ end -}}
{{- if .Release.IsUpgrade -}}
  {{- $layout := lookup "v1" "ConfigMap" .Release.Namespace (include "clew.layoutName" .) -}}
  {{- $before := dig "data" "original-statefulsets" "" $layout -}}
  {{- range $name := $names }}{{ if not (has $name (splitList " " $before)) }}{{ $names = without $names $name }}{{ end }}{{ end -}}
{{- end -}}
{{- join " " $names -}}
{{- end -}}

{{/* Annotations, as YAML, that keep Helm from deleting the StatefulSets that an upgrade added. The map has
     them by the name of the StatefulSet under `sets`, and under `roles` for the services and the network
     policy that its pods need. Other StatefulSets go without, because `helm uninstall` obeys them, too. */}}
{{- define "clew.resourcePolicies" -}}
{{- $original := include "clew.originalSets" . | splitList " " -}}
{{- $keep := dict "helm.sh/resource-policy" "keep" -}}
{{- $policies := dict "sets" dict "roles" dict -}}
{{- range (include "clew.statefulSets" . | fromYaml).sets -}}
  {{- if not (has .name $original) -}}
    {{- $_ := set $policies.sets .name $keep -}}
    {{- $_ := set $policies.roles .role $keep -}}
  {{- end -}}
{{- end -}}
{{- toYaml $policies -}}
{{- end -}}
