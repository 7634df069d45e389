{{/* TLS on the public ports, for the servers and for the pods that call them. */}}

{{- define "clew.scheme" -}}
{{- if .Values.server.tls.existingSecret.name }}https{{ else }}http{{ end -}}
{{- end -}}

{{- define "clew.grpcProtocol" -}}
{{- if .Values.server.tls.existingSecret.name }}https{{ else }}kubernetes.io/h2c{{ end -}}
{{- end -}}

{{/* What a pod needs, as YAML with the lists `env`, `mounts` and `volumes`:
     (dict "root" $ "serves" true). A server is its own client if probes need a certificate. */}}
{{- define "clew.tls" -}}
{{- $server := .root.Values.server.tls.existingSecret -}}
{{- $client := .root.Values.server.tls.clientSecret -}}
{{- $env := list -}}
{{- $secrets := dict -}}
{{- if and $server.name .serves -}}
{{- $_ := set $secrets "server-tls" (dict "name" $server.name "files" (dict "tls.crt" $server.certKey "tls.key" $server.keyKey)) -}}
{{- end -}}
{{- if and $server.name (or $client.name (not .serves)) -}}
{{- $_ := set $secrets "server-ca" (dict "name" $server.name "files" (dict "ca.crt" $server.caKey)) -}}
{{- /* The public CAs stay, because the image names them in SSL_CERT_FILE. */ -}}
{{- $env = list (dict "name" "SSL_CERT_DIR" "value" "/etc/clew-server-ca") -}}
{{- end -}}
{{- if $client.name -}}
{{- $_ := set $secrets "client-tls" (dict "name" $client.name "files" (dict "ca.crt" $client.caKey "tls.crt" $client.certKey "tls.key" $client.keyKey "client.pem" $client.combinedKey)) -}}
{{- end -}}
{{- $mounts := list -}}
{{- $volumes := list -}}
{{- range $name, $secret := $secrets -}}
{{- $items := list -}}
{{- range $path, $key := $secret.files }}{{ $items = append $items (dict "key" $key "path" $path) }}{{ end -}}
{{- $mounts = append $mounts (dict "name" $name "mountPath" (printf "/etc/clew-%s" $name) "readOnly" true) -}}
{{- $volumes = append $volumes (dict "name" $name "secret" (dict "secretName" $secret.name "defaultMode" 0440 "items" $items)) -}}
{{- end -}}
{{- toYaml (dict "env" $env "mounts" $mounts "volumes" $volumes) -}}
{{- end -}}

{{/* A probe of a server: (dict "root" $ "given" map "path" "/ready" "rest" map). The kubelet has no
     client certificate, so `clew health` asks in its place if one is needed. */}}
{{- define "clew.serverProbe" -}}
{{- $tls := .root.Values.server.tls -}}
{{- if or .given (not $tls.existingSecret.name) -}}
{{- include "clew.probe" . -}}
{{- else -}}
{{- toYaml .rest }}
{{- if not $tls.clientSecret.name }}
httpGet: {path: {{ .path }}, port: http, scheme: HTTPS}
{{- else if eq .path "/ready" }}
exec:
  command: [/usr/bin/clew, health, "--url=https://127.0.0.1:3200", --client-cert=/etc/clew-client-tls/client.pem]
{{- else }}
tcpSocket: {port: http}
{{- end -}}
{{- end -}}
{{- end -}}
