{{- if (.Values.grafanaDashboards).enabled }}
{{- $values := .Values.grafanaDashboards }}
{{- $labels := mergeOverwrite (dict "grafana_dashboard" "1") ($values.labels | default dict) }}
{{- range $path, $_ := .Files.Glob "dashboards/*.json" }}
{{- $name := base $path | trimSuffix ".json" | printf "%s-dashboard" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ $values.namespace | default $.Release.Namespace | toYaml }}
  labels:
    {{- include "dapr.monitoringLabels" (dict "root" $ "name" $name "labels" $labels) | nindent 4 }}
  {{- with $values.annotations }}
  annotations:
    {{- include "dapr.texts" . | trim | nindent 4 }}
  {{- end }}
data:
  {{ base $path }}: {{ $.Files.Get $path | quote }}
{{- end }}
{{- end }}
