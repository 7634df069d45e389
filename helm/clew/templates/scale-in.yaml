{{- if and (eq .Values.mode "distributed") .Values.ingester.scaleIn.enabled }}
# Moves the data off pods that an upgrade or rollback removes, and lets the others take replicas. If
# there is no room for the data, the hook fails, and the upgrade with it. An upgrade that removes no pod
# has no hook, so that it can repair a broken cluster. A rollback always has it, because nobody knows
# yet from which number of pods it will start.
{{- $hooks := list "pre-rollback" }}
{{- $changes := .Values.ingester.scaleIn.always }}
{{- range (include "clew.ingesterSets" . | fromYaml).sets }}
{{- $running := int (dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" $.Release.Namespace .name)) }}
{{- if and $running (ne $running (int .replicas)) }}{{ $changes = true }}{{ end }}
{{- end }}
{{- $leaving := (include "clew.leaving" . | fromYaml).names }}
{{- if $leaving }}{{ $changes = true }}{{ end }}
{{- /* Without a look at the cluster: nobody else has this name. */}}
{{- if not .Values.single.keep }}{{ $leaving = append $leaving (include "clew.roleName" (dict "root" . "role" "single")) | uniq }}{{ end }}
{{- $metastore := include "clew.roleName" (dict "root" . "role" "metastore") }}
{{- $isStopped := eq 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $metastore | dig "spec" "replicas" 1 | int) }}
{{- if and $changes (not $isStopped) }}{{ $hooks = append $hooks "pre-upgrade" }}{{ end }}
{{- $rpc := include "clew.rpcTls" (dict "root" . "isHook" true) | fromYaml }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- $annotations := dict "helm.sh/hook" (join "," $hooks) "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" "helm.sh/hook-output-log-policy" "hook-failed" }}
  {{- include "clew.metadata" (dict "root" . "role" "operator" "name" (printf "%s-scale-in" (include "clew.fullname" .)) "annotations" $annotations) | nindent 2 }}
spec:
  backoffLimit: 3
  activeDeadlineSeconds: {{ .Values.ingester.scaleIn.activeDeadlineSeconds }}
  template:
    metadata:
      labels: {{- include "clew.labels" (dict "root" . "role" "operator") | nindent 8 }}
      {{- with .Values.podDefaults.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "clew.task" . | nindent 6 }}
      containers:
        - name: scale-in
          image: {{ include "clew.image" (dict "root" . "image" .Values.image) }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - cluster
            - --addr={{ $metastore }}.{{ include "clew.domain" . }}:9095
            - scale
            {{- range $leaving }}
            - {{ . }}=0
            {{- end }}
            {{- range (include "clew.ingesterSets" . | fromYaml).sets }}
            - {{ .name }}={{ .replicas }}
            {{- end }}
          env: {{- concat $rpc.env .Values.global.extraEnv | toYaml | nindent 12 }}
          {{- with .Values.global.extraEnvFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with $rpc.mounts }}
          volumeMounts: {{- toYaml . | nindent 12 }}
          {{- end }}
          resources: {{- toYaml .Values.ingester.scaleIn.resources | nindent 12 }}
          securityContext: {{- include "clew.containerSecurity" . | nindent 12 }}
      {{- with $rpc.volumes }}
      volumes: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
