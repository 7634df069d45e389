apiVersion: v1
kind: {{ .Values.configStorageType }}
metadata:
  {{- include "clew.metadata" (dict "root" . "name" (include "clew.configName" .)) | nindent 2 }}
{{ if eq .Values.configStorageType "Secret" }}stringData{{ else }}data{{ end }}:
  clew.yaml: |
    {{- include "clew.config" . | nindent 4 }}
  slos.yaml: |
    {{- dict "slos" (default list .Values.slos) | toYaml | nindent 4 }}
  redaction.yaml: |
    {{- default list .Values.redaction | toYaml | nindent 4 }}
