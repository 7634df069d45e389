{{- $root := . -}}
{{- if and (eq .Values.mode "distributed") (not .Values.stopped) }}
{{- range $role := list "distributor" "compactor" "querier" }}
{{- $component := index $root.Values $role }}
{{- $scaling := $component.autoscaling }}
{{- $name := include "clew.roleName" (dict "root" $root "role" $role) }}
{{- if and $scaling.enabled (has $role (splitList " " (include "clew.roles" $root))) }}
---
{{- if eq $scaling.type "keda" }}
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  {{- include "clew.metadata" (dict "root" $root "role" $role "name" $name) | nindent 2 }}
spec:
  scaleTargetRef: {name: {{ $name }}}
  minReplicaCount: {{ $scaling.minReplicas }}
  maxReplicaCount: {{ $scaling.maxReplicas }}
  {{- with $scaling.behavior }}
  advanced:
    horizontalPodAutoscalerConfig:
      behavior: {{- toYaml . | nindent 8 }}
  {{- end }}
  triggers:
    {{- with $scaling.targetCPUUtilizationPercentage }}
    - {type: cpu, metricType: Utilization, metadata: {value: {{ . | quote }}}}
    {{- end }}
    {{- with $scaling.targetMemoryUtilizationPercentage }}
    - {type: memory, metricType: Utilization, metadata: {value: {{ . | quote }}}}
    {{- end }}
    {{- with $scaling.triggers }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- else }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "clew.metadata" (dict "root" $root "role" $role "name" $name) | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ $name }}}
  minReplicas: {{ $scaling.minReplicas }}
  maxReplicas: {{ $scaling.maxReplicas }}
  metrics:
    {{- with $scaling.targetCPUUtilizationPercentage }}
    - type: Resource
      resource: {name: cpu, target: {type: Utilization, averageUtilization: {{ . }}}}
    {{- end }}
    {{- with $scaling.targetMemoryUtilizationPercentage }}
    - type: Resource
      resource: {name: memory, target: {type: Utilization, averageUtilization: {{ . }}}}
    {{- end }}
  {{- with $scaling.behavior }}
  behavior: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
