{{- if .Values.tests.enabled }}
{{- $tls := include "clew.tls" (dict "root" .) | fromYaml }}
apiVersion: v1
kind: Pod
metadata:
  {{- /* The pod stays until the next test, because `helm test --logs` reads its log after the hook has ended. */}}
  {{- $annotations := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation" }}
  {{- include "clew.metadata" (dict "root" . "role" "test" "name" (printf "%s-test" (include "clew.fullname" .)) "annotations" (merge $annotations .Values.podDefaults.podAnnotations)) | nindent 2 }}
spec:
  {{- include "clew.task" . | nindent 2 }}
  containers:
    - name: probe
      image: {{ include "clew.image" (dict "root" . "image" .Values.image) }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args:
        - probe
        - --once
        # The release may still be starting. Helm gives up after five minutes.
        - --within=3m
        {{- include "clew.probeArgs" . | nindent 8 }}
      {{- with concat (include "clew.probeTokenEnv" . | fromYamlArray) $tls.env .Values.global.extraEnv }}
      env: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.global.extraEnvFrom }}
      envFrom: {{- toYaml . | nindent 8 }}
      {{- end }}
      resources: {{- toYaml .Values.tests.resources | nindent 8 }}
      securityContext: {{- include "clew.containerSecurity" . | nindent 8 }}
  {{- if $tls.volumes }}
      volumeMounts: {{- toYaml $tls.mounts | nindent 8 }}
  volumes: {{- toYaml $tls.volumes | nindent 4 }}
  {{- end }}
{{- end }}
