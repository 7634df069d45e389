{{- if .Values.prober.enabled }}
{{- $c := .Values.prober }}
{{- $name := printf "%s-prober" (include "clew.fullname" .) }}
{{- $context := dict "root" . "role" "prober" "component" $c }}
{{- $tls := include "clew.tls" (dict "root" .) | fromYaml }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "clew.metadata" (dict "root" . "role" "prober" "name" $name "annotations" $c.annotations) | nindent 2 }}
spec:
  replicas: {{ if .Values.stopped }}0{{ else }}1{{ end }}
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- include "clew.selectorLabels" $context | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "clew.labels" (merge (dict "labels" $c.podLabels) $context) | nindent 8 }}
      {{- with merge (dict) $c.podAnnotations .Values.podDefaults.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "clew.serviceAccountName" . }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 20
      securityContext: {{- include "clew.podSecurity" . | nindent 8 }}
      {{- with .Values.global.imagePullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      {{- include "clew.scheduling" (merge (dict "defaults" .Values.podDefaults) $context) | nindent 6 }}
      affinity:
        {{- if $c.affinity }}
        {{- include "clew.tplValue" (dict "root" . "value" $c.affinity) | nindent 8 }}
        {{- else }}
        # The loss of a node should not take the prober with the pods that it watches.
        {{- include "clew.affinity" (dict "root" . "apart" (include "clew.selectorLabels" (dict "root" . "role" "") | fromYaml)) | nindent 8 }}
        {{- end }}
      {{- with $c.topologySpreadConstraints }}
      topologySpreadConstraints: {{- include "clew.tplValue" (dict "root" $ "value" .) | nindent 8 }}
      {{- end }}
      {{- with $c.initContainers }}
      initContainers: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: prober
          image: {{ include "clew.image" (dict "root" . "image" .Values.image) }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - probe
            - --listen={{ include "clew.anyAddress" . }}:3201
            - --interval={{ $c.interval }}
            {{- include "clew.probeArgs" . | nindent 12 }}
            {{- with $c.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with concat (include "clew.probeTokenEnv" . | fromYamlArray) $tls.env .Values.global.extraEnv $c.extraEnv }}
          env: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with concat .Values.global.extraEnvFrom $c.extraEnvFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: http, containerPort: 3201, protocol: TCP}
            {{- with $c.extraPorts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with $c.startupProbe }}
          startupProbe: {{- toYaml . | nindent 12 }}
          {{- end }}
          livenessProbe:
            {{- include "clew.probe" (dict "given" $c.livenessProbe "path" "/ready" "rest" (dict "periodSeconds" 10 "failureThreshold" 6)) | nindent 12 }}
          readinessProbe:
            {{- include "clew.probe" (dict "given" $c.readinessProbe "path" "/ready" "rest" (dict "periodSeconds" 10)) | nindent 12 }}
          resources: {{- toYaml $c.resources | nindent 12 }}
          securityContext: {{- include "clew.containerSecurity" . | nindent 12 }}
          {{- with concat $tls.mounts (default list $c.extraVolumeMounts) }}
          volumeMounts: {{- toYaml . | nindent 12 }}
          {{- end }}
        {{- with $c.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with concat $tls.volumes (default list $c.extraVolumes) }}
      volumes: {{- toYaml . | nindent 8 }}
      {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "clew.metadata" (dict "root" . "role" "prober" "name" $name) | nindent 2 }}
spec:
  type: ClusterIP
  selector: {{- include "clew.selectorLabels" $context | nindent 4 }}
  ports:
    - {name: http, port: 3201, targetPort: http, protocol: TCP}
{{- end }}
