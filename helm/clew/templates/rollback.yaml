apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "clew.metadata" (dict "root" . "name" (include "clew.layoutName" .)) | nindent 2 }}
data:
  layout.yaml: |
    {{- include "clew.layout" . | nindent 4 }}
  original-statefulsets: {{ include "clew.originalSets" . | quote }}
{{- if (.Values.rollbackCheck).enabled }}
---
# Fails a rollback to this revision that would separate the release from its data. Helm runs it before it
# changes anything, so the ConfigMap is still that of the running revision.
apiVersion: batch/v1
kind: Job
metadata:
  {{- $annotations := dict "helm.sh/hook" "pre-rollback" "helm.sh/hook-weight" "-1" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" "helm.sh/hook-output-log-policy" "hook-failed" }}
  {{- include "clew.metadata" (dict "root" . "role" "rollback-check" "name" (printf "%s-rollback-check" (include "clew.fullname" .)) "annotations" $annotations) | nindent 2 }}
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {{- include "clew.labels" (dict "root" . "role" "rollback-check") | nindent 8 }}
      {{- with .Values.podDefaults.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "clew.task" . | nindent 6 }}
      containers:
        - name: rollback-check
          image: {{ include "clew.image" (dict "root" . "image" .Values.image) }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - check-rollback
            - --current=/etc/clew-layout/layout.yaml
            {{- range $key, $value := include "clew.layout" . | fromYaml }}
            - {{ printf "--target=%s=%s" $key $value | quote }}
            {{- end }}
          resources: {{- toYaml .Values.rollbackCheck.resources | nindent 12 }}
          securityContext: {{- include "clew.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - {name: layout, mountPath: /etc/clew-layout, readOnly: true}
      volumes:
        - name: layout
          configMap: {name: {{ include "clew.layoutName" . }}, optional: true}
{{- end }}
