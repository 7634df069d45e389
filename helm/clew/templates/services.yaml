{{- $root := . -}}
{{- $policies := include "clew.resourcePolicies" . | fromYaml }}
{{- range $role := splitList " " (include "clew.roles" .) }}
{{- $component := include "clew.component" (dict "root" $root "role" $role) | fromYaml }}
{{- $name := include "clew.roleName" (dict "root" $root "role" $role) }}
{{- $service := $component.service }}
{{- $resourcePolicy := index $policies.roles $role | default dict }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "clew.metadata" (dict "root" $root "role" $role "name" $name "labels" $service.labels "annotations" (merge dict $resourcePolicy $service.annotations)) | nindent 2 }}
spec:
  type: {{ $service.type }}
  {{- with $service.clusterIP }}
  clusterIP: {{ . }}
  {{- end }}
  {{- with $service.loadBalancerIP }}
  loadBalancerIP: {{ . }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- with $service.sessionAffinity }}
  sessionAffinity: {{ . }}
  {{- end }}
  {{- $distribution := $service.trafficDistribution }}
  {{- if and (not $distribution) (eq $role "distributor") (semverCompare ">=1.31-0" $root.Capabilities.KubeVersion.Version) }}
  {{- $distribution = ternary "PreferSameZone" "PreferClose" (semverCompare ">=1.35-0" $root.Capabilities.KubeVersion.Version) }}
  {{- end }}
  {{- if and $distribution (ne $distribution "Any") }}
  trafficDistribution: {{ $distribution }}
  {{- end }}
  {{- with $service.loadBalancerClass }}
  loadBalancerClass: {{ . }}
  {{- end }}
  selector: {{- include "clew.selectorLabels" (dict "root" $root "role" $role) | nindent 4 }}
  ports:
    {{- $ports := list (dict "name" "http" "port" 3200) }}
    {{- if has $role (list "single" "distributor") }}
    {{- $ports = concat $ports (list (dict "name" "otlp-grpc" "port" 4317 "appProtocol" (include "clew.grpcProtocol" $root)) (dict "name" "otlp-http" "port" 4318)) }}
    {{- end }}
    {{- range $port := (include "clew.protocolPorts" (dict "root" $root "role" $role) | fromYaml).ports }}
    {{- if eq $port.name "jaeger-grpc" }}{{ $_ := set $port "appProtocol" (include "clew.grpcProtocol" $root) }}{{ end }}
    {{- $ports = append $ports (omit $port "takesSpans") }}
    {{- end }}
    {{- range $port := $ports }}
    {{- $_ := set $port "targetPort" $port.name }}
    {{- $_ := set $port "protocol" (default "TCP" $port.protocol) }}
    {{- with get (default dict $service.nodePorts) $port.name }}{{ $_ := set $port "nodePort" (int .) }}{{ end }}
    - {{- toYaml $port | nindent 6 }}
    {{- end }}
    {{- if has $role (list "metastore" "ingester") }}
    - {name: rpc, port: 9095, targetPort: rpc, protocol: TCP}
    {{- end }}
{{- if has $role (list "single" "metastore" "ingester" "distributor") }}
---
# DNS names of single pods. Nodes find each other by them before they are ready, and gRPC clients that
# balance load themselves find all distributors.
apiVersion: v1
kind: Service
metadata:
  {{- include "clew.metadata" (dict "root" $root "role" $role "name" (printf "%s-headless" $name) "labels" (dict "clew.dev/headless" "true") "annotations" $resourcePolicy) | nindent 2 }}
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: {{ ne $role "distributor" }}
  selector: {{- include "clew.selectorLabels" (dict "root" $root "role" $role) | nindent 4 }}
  ports:
    {{- if eq $role "distributor" }}
    - {name: otlp-grpc, port: 4317, targetPort: otlp-grpc, protocol: TCP, appProtocol: {{ include "clew.grpcProtocol" $root }}}
    - {name: otlp-http, port: 4318, targetPort: otlp-http, protocol: TCP}
    {{- else if eq $role "single" }}
    - {name: http, port: 3200, targetPort: http, protocol: TCP}
    {{- if eq $root.Values.mode "distributed" }}
    - {name: rpc, port: 9095, targetPort: rpc, protocol: TCP}
    {{- end }}
    {{- else }}
    - {name: rpc, port: 9095, targetPort: rpc, protocol: TCP}
    {{- end }}
{{- end }}
{{- end }}
