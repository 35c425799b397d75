{{- /*
"helm upgrade --reuse-values" replaces the chart's defaults with those of the installed chart, which may lack the values
of these templates. So they read such values in parentheses, which allow a missing map.
*/ -}}

{{- /* "true" if the scheduler's backup is installed, otherwise empty. The argument is the chart's context. */ -}}
{{- define "dapr.backup.enabled" -}}
{{- if and (.Values.schedulerBackup).enabled (include "dapr.scheduler.enabled" .Values.global) }}true{{ end -}}
{{- end -}}

{{- /* "true" unless a service is scaled to zero. "root" is the chart's context, and "values" are those of the service. */ -}}
{{- define "dapr.hasPods" -}}
{{- if or .root.Values.global.ha.enabled .values.ha (gt (int .values.replicaCount) 0) }}true{{ end -}}
{{- end -}}

{{- /* "true" if placement runs, otherwise empty. The argument is the chart's context. */ -}}
{{- define "dapr.placement.runs" -}}
{{- if and .Values.global.actors.enabled (not .Values.dapr_placement.scaleZero) -}}
{{- include "dapr.hasPods" (dict "root" . "values" .Values.dapr_placement) -}}
{{- end -}}
{{- end -}}

{{- /* The labels of an object for Prometheus or Grafana. "labels" are the user's, and take precedence. */ -}}
{{- define "dapr.monitoringLabels" -}}
{{- $ours := include "dapr.labels" (dict "root" .root "service" "monitoring" "name" .name) | fromYaml -}}
{{- include "dapr.texts" (mergeOverwrite $ours (.labels | default dict)) | trim -}}
{{- end -}}
