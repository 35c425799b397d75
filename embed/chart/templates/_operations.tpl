{{- /*
"helm upgrade --reuse-values" replaces the chart's defaults with those of the installed chart, which may lack the values
of these templates. So they read such values in parentheses, which allow a missing map.
*/ -}}

{{- /* "true" if the scheduler's backup is installed, otherwise empty. The argument is the chart's context. */ -}}
{{- define "dapr.backup.enabled" -}}
{{- if include "dapr.backup.automatic" . -}}
{{- if and (include "dapr.backup.needed" .) .Values.global.mtls.enabled }}true{{ end -}}
{{- else if and (.Values.schedulerBackup).enabled (include "dapr.scheduler.enabled" .Values.global) }}true{{ end -}}
{{- end -}}

{{- /* "true" if the user has left it to the chart whether the backup runs. The argument is the chart's context. */ -}}
{{- define "dapr.backup.automatic" -}}
{{- if eq (toString (.Values.schedulerBackup).enabled) "auto" }}true{{ end -}}
{{- end -}}

{{- /*
"true" if the scheduler's volumes have the only copy of the jobs. The user's PostgreSQL or etcd has backups of its own, and
a cluster whose scheduler runs in memory may have no volumes. The argument is the chart's context.
*/ -}}
{{- define "dapr.backup.needed" -}}
{{- $onVolumes := eq (include "dapr.scheduler.etcd" .Subcharts.dapr_scheduler) "volume" -}}
{{- $leaves := eq (toString .Values.dapr_scheduler.moveJobsTo) "postgresql" -}}
{{- if and (include "dapr.scheduler.enabled" .Values.global) $onVolumes (not $leaves) }}true{{ end -}}
{{- end -}}

{{- /*
The StorageClass that the backup's claim has taken from the scheduler, or empty. A claim's class cannot change, so an
existing claim keeps what its annotation has recorded. The argument is the chart's context.
*/ -}}
{{- define "dapr.backup.inheritedClass" -}}
{{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace "dapr-scheduler-backup" -}}
{{- if $claim -}}
{{- dig "metadata" "annotations" "dapr.io/inherited-storage-class" "" $claim -}}
{{- else if and (include "dapr.backup.automatic" .) (not .Values.schedulerBackup.storageClassName) -}}
{{- .Values.dapr_scheduler.cluster.storageClassName | default "" -}}
{{- end -}}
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
