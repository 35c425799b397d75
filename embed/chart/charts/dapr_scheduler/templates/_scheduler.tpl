{{- /* "true" if the scheduler is installed, otherwise empty. The argument is .Values.global. */ -}}
{{- define "dapr.scheduler.enabled" -}}
{{- if and .scheduler.enabled (not .scheduler.awaitsStorage) }}true{{ end -}}
{{- end -}}

{{- /* The templates below take the context of this sub-chart. */ -}}

{{- /* The etcd of the pods: "volume", "memory", "own", or empty if they have only PostgreSQL. */ -}}
{{- define "dapr.scheduler.etcd" -}}
{{- if or .Values.moveJobsTo (not (.Values.postgresql).secretName) -}}
{{- if not .Values.etcdEmbed }}own{{ else if .Values.cluster.inMemoryStorage }}memory{{ else }}volume{{ end -}}
{{- end -}}
{{- end -}}

{{- /* The store that has the jobs, as the scheduler has recorded it: "etcd", "postgresql", or empty if that is unknown. */ -}}
{{- define "dapr.scheduler.recordedStore" -}}
{{- $data := (lookup "v1" "ConfigMap" .Release.Namespace "dapr-scheduler-data").data | default dict -}}
{{- if $data.store }}{{ $data.store }}{{ else if $data.created }}etcd{{ end -}}
{{- end -}}

{{- /* The number of pods that the values ask for. */ -}}
{{- define "dapr.scheduler.wanted" -}}
{{- $available := include "dapr.scheduler.etcd" . | empty | ternary 2 3 -}}
{{ int .Values.replicaCount | default (.Values.global.ha.enabled | ternary $available 1) }}
{{- end -}}

{{- /*
The number of pods. Members join and leave by themselves while they run. They cannot leave after
an uninstallation, or if their release is too old for that, and the first alone would have no
majority. Their volumes then show that there may be three.
*/ -}}
{{- define "dapr.scheduler.replicas" -}}
{{- $replicas := include "dapr.scheduler.wanted" . -}}
{{- if eq (include "dapr.scheduler.etcd" .) "memory" -}}
{{- $replicas = 1 -}}
{{- else if eq (include "dapr.scheduler.etcd" .) "volume" -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace "dapr-scheduler-server" -}}
{{- if not (dig "spec" "template" "metadata" "annotations" "dapr.io/leaves-etcd" "" $running) -}}
{{- range $claim := list "jobs-dapr-scheduler-server-1" "jobs-dapr-scheduler-server-2" -}}
{{- if dig "spec" "volumeName" "" (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim) -}}
{{- $replicas = 3 -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{ $replicas }}
{{- end -}}

{{- /* A value as an argument. A number from a values file is a float, which prints as 1e+06. */ -}}
{{- define "dapr.scheduler.text" -}}
{{ kindIs "float64" . | ternary (int64 .) . }}
{{- end -}}

{{- /* The lines for NOTES.txt. */ -}}
{{- define "dapr.scheduler.warnings" -}}
{{- /* The schema does not refuse unknown names: existing installations may have any. */}}
{{- $unknown := keys (omit .Values
  "global" "replicaCount" "logLevel" "image" "cluster" "etcdEmbed" "etcdClientEndpoints" "etcdClientUsername" "etcdClientPassword"
  "etcdSpaceQuota" "etcdCompactionMode" "etcdCompactionRetention" "etcdSnapshotCount" "etcdMaxSnapshots" "etcdMaxWals"
  "etcdBackendBatchLimit" "etcdBackendBatchInterval" "etcdMaxTxnOps" "etcdDefragThresholdMB" "etcdInitialElectionTickAdvance"
  "etcdMetrics" "extraArgs" "workers" "overrideBroadcastHostPort" "statefulsetAnnotations" "service" "ports" "securityContext" "resources"
  "extraEnvVars" "topologySpreadConstraints" "livenessProbe" "readinessProbe" "scaler" "debug" "postgresql" "moveJobsTo") }}
{{- range keys (omit .Values.cluster "storageClassName" "storageSize" "inMemoryStorage" "etcdDataDirPath" "etcdDataDirWinPath") }}
{{- $unknown = append $unknown (print "cluster." .) }}
{{- end }}
{{- range sortAlpha $unknown }}

WARNING: dapr_scheduler.{{ . }} has no effect: there is no such value
{{- end }}
{{- if include "dapr.scheduler.enabled" .Values.global }}
{{- $wanted := include "dapr.scheduler.wanted" . }}
{{- $replicas := include "dapr.scheduler.replicas" . }}
{{- if eq (include "dapr.scheduler.etcd" .) "memory" }}

WARNING: dapr_scheduler.cluster.inMemoryStorage=true runs one scheduler without a volume: all jobs and reminders are lost when its pod ends
{{- else if and (ne $wanted $replicas) (not .Values.moveJobsTo) }}

WARNING: The scheduler keeps its three pods, because they have volumes and must run to hand over their jobs. When they are ready, upgrade once more to get one pod
{{- end }}
{{- if not (or (include "dapr.scheduler.etcd" .) (include "dapr.scheduler.recordedStore" .)) }}
{{- if dig "spec" "volumeName" "" (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "jobs-dapr-scheduler-server-0") }}

WARNING: The scheduler uses PostgreSQL, and ignores the volume claim jobs-dapr-scheduler-server-0 of an earlier installation. If its jobs were never moved, install without dapr_scheduler.postgresql.secretName, and then set that with "dapr upgrade -k"
{{- end }}
{{- end }}
{{- else if lookup "apps/v1" "StatefulSet" .Release.Namespace "dapr-scheduler-server" }}

WARNING: The scheduler is switched off: jobs, reminders and workflows stop until you set global.scheduler.enabled=true. Its volumes stay
{{- end }}
{{- end -}}
