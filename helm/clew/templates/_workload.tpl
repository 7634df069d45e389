{{/* A StatefulSet: (dict "root" $ "role" "ingester" "component" map "name" "…" "zone" "" "replicas" 3
     "resourcePolicy" map) */}}
{{- define "clew.statefulSet" -}}
{{- $headless := printf "%s-headless" (include "clew.roleName" .) -}}
{{- /* With a partition, the pods of a stopped zone would start from their old template. */ -}}
{{- $isStopped := eq 0 (lookup "apps/v1" "StatefulSet" .root.Release.Namespace .name | dig "spec" "replicas" 1 | int) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- /* Tells a later upgrade how many pods have data, even if the release is stopped. */}}
  {{- $annotations := merge (dict "clew.dev/replicas" (toString .replicas)) (default dict .resourcePolicy) .component.annotations }}
  {{- include "clew.metadata" (dict "root" .root "role" .role "name" .name "annotations" $annotations) | nindent 2 }}
spec:
  replicas: {{ if .root.Values.stopped }}0{{ else }}{{ .replicas }}{{ end }}
  serviceName: {{ $headless }}
  # Members wait for each other at the first start; one after the other would wait for ever.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .component.minReadySeconds }}
  updateStrategy:
    {{- if .component.updateStrategy }}
    {{- toYaml .component.updateStrategy | nindent 4 }}
    {{- else if and .zone (not (has .zone .root.Values.ingester.rollZones)) (not $isStopped) }}
    # The StatefulSets of zones do not wait for each other: each is replaced when it is told to.
    type: RollingUpdate
    rollingUpdate: {partition: {{ .replicas }}}
    {{- else }}
    type: RollingUpdate
    {{- end }}
  selector:
    matchLabels:
      {{- include "clew.selectorLabels" . | nindent 6 }}
      {{- with .zone }}
      clew.dev/zone: {{ . | quote }}
      {{- end }}
  template:
    {{- include "clew.pod" (merge (dict "headless" $headless "checksum" (include "clew.podChecksum" .)) .) | nindent 4 }}
  {{- with .component.persistence }}
  {{- if .enabled }}
  {{- /* Only ingesters give up their data before they go. Any other pod that is scaled away is being stopped. */}}
  {{- $scalesIn := and (eq $.role "ingester") (not $.root.Values.stopped) }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: {{ .whenDeleted }}, whenScaled: {{ ternary .whenScaled "Retain" $scalesIn }}}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        {{- with .labels }}
        labels: {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- with .annotations }}
        annotations: {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes: {{- toYaml .accessModes | nindent 10 }}
        {{- with default $.root.Values.global.storageClass .storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources: {requests: {storage: {{ .size }}}}
  {{- end }}
  {{- end }}
{{- end -}}

{{/* Tells a later upgrade whether it replaces a pod of a StatefulSet. The templates themselves cannot be compared,
     because Kubernetes adds defaults. Takes the arguments of `clew.statefulSet`. */}}
{{- define "clew.podChecksum" -}}
{{- $headless := printf "%s-headless" (include "clew.roleName" .) -}}
{{- include "clew.pod" (merge (dict "headless" $headless) .) | fromYaml | toJson | sha256sum -}}
{{- end -}}

{{/* `replicas` of a Deployment with an autoscaler; empty to leave the field out, so that neither an upgrade nor a
     rollback touches it: (dict "root" $ "name" "…" "autoscaling" map)

     Kubernetes resets the field to 1 when it disappears from the manifest. So a manifest that has it goes on
     with the current number, until dropping it costs no more than an eviction does: one pod. */}}
{{- define "clew.autoscaledReplicas" -}}
{{- with lookup "apps/v1" "Deployment" .root.Release.Namespace .name -}}
  {{- $isLeftOut := hasKey (default dict .metadata.annotations) "clew.dev/autoscaled" -}}
  {{- /* With server-side apply, the field is no longer Helm's once the autoscaler has changed it. */ -}}
  {{- range .metadata.managedFields -}}
    {{- $fields := dig "fieldsV1" "f:spec" dict . -}}
    {{- if and (eq .operation "Apply") (hasKey $fields "f:selector") (not (hasKey $fields "f:replicas")) }}{{ $isLeftOut = true }}{{ end -}}
  {{- end -}}
  {{- $replicas := int .spec.replicas -}}
  {{- /* An autoscaler does not start a Deployment that has no pods. */ -}}
  {{- if ternary (eq $replicas 0) (gt $replicas 2) $isLeftOut }}{{ max $replicas $.autoscaling.minReplicas }}{{ end -}}
{{- end -}}
{{- end -}}

{{/* A Deployment: (dict "root" $ "role" "querier" "component" map) */}}
{{- define "clew.deployment" -}}
{{- $name := include "clew.roleName" . -}}
{{- $replicas := toString .component.replicas -}}
{{- if .root.Values.stopped -}}
  {{- $replicas = "0" -}}
{{- else if .component.autoscaling.enabled -}}
  {{- $replicas = include "clew.autoscaledReplicas" (dict "root" .root "name" $name "autoscaling" .component.autoscaling) -}}
{{- end -}}
{{- $annotations := merge (ternary (dict "clew.dev/autoscaled" "true") dict (empty $replicas)) .component.annotations -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "clew.metadata" (dict "root" .root "role" .role "name" $name "annotations" $annotations) | nindent 2 }}
spec:
  {{- with $replicas }}
  replicas: {{ . }}
  {{- end }}
  minReadySeconds: {{ .component.minReadySeconds }}
  strategy:
    {{- if .component.updateStrategy }}
    {{- toYaml .component.updateStrategy | nindent 4 }}
    {{- else }}
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
    {{- end }}
  selector:
    matchLabels: {{- include "clew.selectorLabels" . | nindent 6 }}
  template:
    {{- include "clew.pod" (merge (dict "headless" "" "zone" "" "name" $name) .) | nindent 4 }}
{{- end -}}
