{{- /* What the chart generates once, and then finds again. A secret that the values no longer need stays while a pod
       mounts it, because the pod of a zone that waits for its turn could not start again without it.

       Without a cluster to look at, every rendering has other secrets. They are immutable, so that these never
       replace the ones that running pods have read. */}}
{{- $mounted := list }}
{{- range (include "clew.runningServers" . | fromYaml).servers }}{{ $mounted = concat $mounted .secrets }}{{ end }}

{{- $name := include "clew.generatedAdminSecretName" . }}
{{- $given := (.Values.access.adminSecret).name }}
{{- if and (ne (toString $given) $name) (or (has $name $mounted) (not (or $given .Values.access.existingSecret.name))) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "clew.metadata" (dict "root" . "name" $name) | nindent 2 }}
immutable: true
data:
  token: {{ lookup "v1" "Secret" .Release.Namespace $name | dig "data" "token" "" | default (randAlphaNum 43 | b64enc) | quote }}
{{- end }}

{{- $name = include "clew.generatedRpcSecretName" . }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data }}
{{- $isNeeded := and (include "clew.rpcCertificate" .) (not .Values.rpc.tls.existingSecret.name) }}
{{- if or $isNeeded (and $data (has $name $mounted)) }}
{{- if not $data }}
  {{- /* Nothing renews these, so they must outlast the release. The key of the CA is not kept: it signs nothing else. */}}
  {{- $days := 36500 }}
  {{- $ca := genCAWithKey (printf "%s CA" $name) $days (genPrivateKey "ecdsa") }}
  {{- $pair := genSignedCertWithKey "clew" nil (list "clew") $days $ca (genPrivateKey "ecdsa") }}
  {{- $data = dict }}
  {{- range $key, $text := merge (dict "ca.crt" $ca.Cert "tls.crt" $pair.Cert "tls.key" $pair.Key) (include "clew.rpcTlsFiles" . | fromYaml) }}
    {{- $_ := set $data $key (b64enc $text) }}
  {{- end }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- /* If Helm keeps the metastore, its pods need this, too. */}}
  {{- $resourcePolicy := (include "clew.resourcePolicies" . | fromYaml).roles.metastore }}
  {{- include "clew.metadata" (dict "root" . "role" "metastore" "name" $name "annotations" $resourcePolicy) | nindent 2 }}
immutable: true
data: {{- toYaml $data | nindent 2 }}
{{- end }}
