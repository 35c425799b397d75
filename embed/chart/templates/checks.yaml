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
{{- if and .Values.global.scheduler.enabled (not .Values.dapr_scheduler.etcdEmbed) (not .Values.dapr_scheduler.etcdClientEndpoints) -}}
{{- fail "dapr_scheduler.etcdClientEndpoints is empty, but with etcdEmbed=false the scheduler needs the addresses of your etcd" -}}
{{- end -}}
