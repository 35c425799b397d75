{{- /* Rejects combinations of values that the schema cannot check. It creates no object. */ -}}
{{- $tls := .Values.dapr_sentry.tls -}}
{{- $given := compact (list $tls.root.certPEM $tls.issuer.certPEM $tls.issuer.keyPEM) -}}
{{- if and $given (ne (len $given) 3) -}}
{{- fail "dapr_sentry.tls: set all of root.certPEM, issuer.certPEM and issuer.keyPEM, or none" -}}
{{- end -}}
{{- $watched := .Values.dapr_operator.watchNamespace -}}
{{- if and .Values.global.rbac.namespaced $watched (ne $watched .Release.Namespace) -}}
{{- fail (printf "dapr_operator.watchNamespace is %q, but with global.rbac.namespaced the operator only has access to its own namespace, %q" $watched .Release.Namespace) -}}
{{- end -}}
{{- $scheduler := .Values.dapr_scheduler -}}
{{- $etcd := include "dapr.scheduler.etcd" .Subcharts.dapr_scheduler -}}
{{- if and .Values.global.scheduler.enabled (eq $etcd "own") (not .Values.dapr_scheduler.etcdClientEndpoints) -}}
{{- fail "dapr_scheduler.etcdClientEndpoints is empty, but with etcdEmbed=false the scheduler needs the addresses of your etcd" -}}
{{- end -}}
{{- if and $etcd (eq (int $scheduler.replicaCount) 2) -}}
{{- fail "dapr_scheduler.replicaCount is 2, but etcd needs 1 or 3 pods" -}}
{{- end -}}
{{- if and $scheduler.moveJobsTo (not ($scheduler.postgresql).secretName) -}}
{{- fail "dapr_scheduler.moveJobsTo needs dapr_scheduler.postgresql.secretName, also for a move to etcd" -}}
{{- end -}}
{{- if and $scheduler.moveJobsTo (eq $etcd "memory") -}}
{{- fail "dapr_scheduler.cluster.inMemoryStorage would lose the jobs during a move, which restarts the scheduler: follow \"Change the store without a move\" in docs/guide/scheduler-postgresql.md" -}}
{{- end -}}
{{- /* Without access to the cluster, as in "helm template", the scheduler makes this check when it starts. */ -}}
{{- if and (include "dapr.scheduler.enabled" .Values.global) (not $scheduler.moveJobsTo) -}}
{{- $recorded := include "dapr.scheduler.recordedStore" .Subcharts.dapr_scheduler -}}
{{- $wanted := empty $etcd | ternary "postgresql" "etcd" -}}
{{- if and $recorded (ne $recorded $wanted) -}}
{{- fail (printf "dapr_scheduler.postgresql.secretName selects %s, but the scheduler's jobs are in %s: change it with \"dapr upgrade -k\", which moves them, or first roll out dapr_scheduler.moveJobsTo=%[1]s" $wanted $recorded) -}}
{{- end -}}
{{- end -}}
