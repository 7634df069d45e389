{{- $policies := include "clew.resourcePolicies" . | fromYaml }}
{{- range (include "clew.statefulSets" . | fromYaml).sets }}
{{- $component := include "clew.component" (dict "root" $ "role" .role) | fromYaml }}
---
{{ include "clew.statefulSet" (merge (dict "root" $ "component" $component "resourcePolicy" (index $policies.sets .name)) .) }}
{{- end }}
{{- range $role := without (splitList " " (include "clew.roles" .)) "single" "metastore" "ingester" }}
{{- $component := include "clew.component" (dict "root" $ "role" $role) | fromYaml }}
---
{{ include "clew.deployment" (dict "root" $ "role" $role "component" $component) }}
{{- end }}
