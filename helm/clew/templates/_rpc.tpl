{{/* Certificates for port 9095. A pod has none, or has them and also allows plain text, or requires them.
     The second kind can talk to both others, so a running cluster changes through it. */}}

{{/* Which certificate the pods get: `generated`, the name in that of an existing secret, or nothing.
     One process needs none, because its port is on loopback. */}}
{{- define "clew.rpcCertificate" -}}
{{- with .Values.rpc.tls -}}
{{- if .existingSecret.name -}}
{{ .serverName }}
{{- else if and (eq $.Values.mode "distributed") (ne (toString .enabled) "false") -}}
generated
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "clew.generatedRpcSecretName" -}}
{{ include "clew.fullname" . }}-rpc-generated
{{- end -}}

{{/* `true` if the pods take and make calls without TLS. */}}
{{- define "clew.rpcAllowsPlaintext" -}}
{{- if eq .Values.mode "distributed" -}}
  {{- $allows := or .Values.rpc.tls.allowPlaintext (not (include "clew.rpcCertificate" .)) -}}
  {{- range (include "clew.runningServers" . | fromYaml).servers -}}
    {{- if not .certificate }}{{ $allows = true }}{{ end -}}
  {{- end -}}
  {{- if $allows }}true{{ end -}}
{{- end -}}
{{- end -}}

{{/* What a container needs, as YAML with the lists `env`, `mounts` and `volumes`: (dict "root" $ "isHook" false).
     These are variables, so that commands in the container take them up, too. */}}
{{- define "clew.rpcTls" -}}
{{- $tls := .root.Values.rpc.tls -}}
{{- $made := dict "env" list "mounts" list "volumes" list -}}
{{- $env := list -}}
{{- if include "clew.rpcCertificate" .root -}}
  {{- $secret := $tls.existingSecret -}}
  {{- $serverName := $tls.serverName -}}
  {{- /* A hook runs before the upgrade or rollback that creates the generated secret. Its variables then come from
         that secret, too: without it they are not set, and the hook speaks plain text like the running pods. */ -}}
  {{- $isOptional := and (eq .isHook true) (empty $secret.name) -}}
  {{- if not $secret.name -}}
    {{- $secret = dict "name" (include "clew.generatedRpcSecretName" .root) "caKey" "ca.crt" "certKey" "tls.crt" "keyKey" "tls.key" -}}
    {{- $serverName = "clew" -}}
  {{- end -}}
  {{- range $name, $path := include "clew.rpcTlsFiles" . | fromYaml -}}
    {{- $fromSecret := dict "valueFrom" (dict "secretKeyRef" (dict "name" $secret.name "key" $name "optional" true)) -}}
    {{- $env = append $env (merge (dict "name" $name) (ternary $fromSecret (dict "value" $path) $isOptional)) -}}
  {{- end -}}
  {{- $env = append $env (dict "name" "CLEW_RPC_TLS_SERVER_NAME" "value" $serverName) -}}
  {{- $items := list (dict "key" $secret.caKey "path" "ca.crt") (dict "key" $secret.certKey "path" "tls.crt") (dict "key" $secret.keyKey "path" "tls.key") -}}
  {{- /* For the owner and the pod's group. */ -}}
  {{- $source := dict "secretName" $secret.name "defaultMode" 0440 "items" $items -}}
  {{- if $isOptional }}{{ $_ := set $source "optional" true }}{{ end -}}
  {{- $_ := set $made "mounts" (list (dict "name" "rpc-tls" "mountPath" "/etc/clew-rpc-tls" "readOnly" true)) -}}
  {{- $_ := set $made "volumes" (list (dict "name" "rpc-tls" "secret" $source)) -}}
{{- end -}}
{{- if include "clew.rpcAllowsPlaintext" .root -}}
  {{- $env = append $env (dict "name" "CLEW_RPC_TLS_ALLOW_PLAINTEXT" "value" "true") -}}
{{- end -}}
{{- toYaml (set $made "env" $env) -}}
{{- end -}}

{{- define "clew.rpcTlsFiles" -}}
CLEW_RPC_TLS_CA_FILE: /etc/clew-rpc-tls/ca.crt
CLEW_RPC_TLS_CERT_FILE: /etc/clew-rpc-tls/tls.crt
CLEW_RPC_TLS_KEY_FILE: /etc/clew-rpc-tls/tls.key
{{- end -}}
