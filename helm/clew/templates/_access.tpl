{{/* The admin token, and the names that requests without a credential may use. */}}

{{- define "clew.generatedAdminSecretName" -}}
{{ include "clew.fullname" . }}-admin-token
{{- end -}}

{{/* The secret with the admin token, as YAML: {name, tokenKey}. Nothing with access control. */}}
{{- define "clew.adminSecret" -}}
{{- if not .Values.access.existingSecret.name -}}
  {{- $given := .Values.access.adminSecret | default dict -}}
name: {{ $given.name | default (include "clew.generatedAdminSecretName" .) | quote }}
tokenKey: {{ and $given.name $given.tokenKey | default "token" | quote }}
{{- end -}}
{{- end -}}

{{/* The names of a role besides those that Clew always accepts, separated by commas: (dict "root" $ "role" "querier") */}}
{{- define "clew.allowedHosts" -}}
{{- $values := .root.Values -}}
{{- $service := include "clew.roleName" . -}}
{{- $namespace := .root.Release.Namespace -}}
{{- /* No wildcard before the namespace alone, which may be a public domain such as `dev`. */ -}}
{{- $hosts := list (printf "%s.%s" $service $namespace) (printf "%s-headless.%s" $service $namespace) (printf "*.%s" (include "clew.domain" .root)) -}}
{{- $routes := list -}}
{{- if has .role (list "single" "distributor") }}{{ $routes = list $values.ingress.otlp $values.gateway.otlpHttp $values.gateway.otlpGrpc }}{{ end -}}
{{- if has .role (list "single" "querier") }}{{ $routes = concat $routes (list $values.ingress.query $values.gateway.query) }}{{ end -}}
{{- range $routes }}{{ if .enabled }}{{ $hosts = concat $hosts (.hosts | default .hostnames | default list) }}{{ end }}{{ end -}}
{{- $given := dig "access" "allowed_hosts" list $values.config | default list -}}
{{- if kindIs "string" $given }}{{ $given = regexFindAll "[^][,\"' ]+" $given -1 }}{{ end -}}
{{- concat $hosts $given | uniq | join "," -}}
{{- end -}}

{{/* What a server needs, as YAML with the lists `env`, `mounts` and `volumes`: (dict "root" $ "role" "querier").
     The settings are not in clew.yaml, which pods of an earlier release also read during an upgrade. Files are
     mounted as directories, so that changes reach the pods. */}}
{{- define "clew.access" -}}
{{- $admin := include "clew.adminSecret" .root | fromYaml -}}
env:
  - {name: CLEW_ACCESS_ALLOWED_HOSTS, value: {{ include "clew.allowedHosts" . | quote }}}
  {{- if $admin }}
  - {name: CLEW_ACCESS_ADMIN_TOKEN_FILE, value: /etc/clew-access/admin-token}
  {{- end }}
mounts:
  - {name: access, mountPath: /etc/clew-access, readOnly: true}
volumes:
  - name: access
    secret:
      {{- if $admin }}
      secretName: {{ $admin.name | quote }}
      items: [{key: {{ $admin.tokenKey | quote }}, path: admin-token}]
      {{- else }}
      secretName: {{ .root.Values.access.existingSecret.name | quote }}
      items: [{key: {{ .root.Values.access.existingSecret.fileKey | quote }}, path: access.yaml}]
      {{- end }}
{{- end -}}

{{/* The token for pods that send spans or query: an environment variable. */}}
{{- define "clew.tokenEnv" -}}
{{- with .Values.access.existingSecret -}}
{{- if .name }}
- name: CLEW_TOKEN
  valueFrom: {secretKeyRef: {name: {{ .name | quote }}, key: {{ .tokenKey | quote }}}}
{{- end }}
{{- end -}}
{{- end -}}

{{/* The same for `clew probe`. It gets the admin token only if it could not write and read without it. */}}
{{- define "clew.probeTokenEnv" -}}
{{- $admin := include "clew.adminSecret" . | fromYaml -}}
{{- $anonymous := dig "access" "anonymous" "write,read" .Values.config | toString | lower -}}
{{- if and $admin (not (and (contains "write" $anonymous) (contains "read" $anonymous))) -}}
{{- include "clew.secretEnv" (list $admin.name (dict "CLEW_TOKEN" $admin.tokenKey)) -}}
{{- else -}}
{{- include "clew.tokenEnv" . -}}
{{- end -}}
{{- end -}}
