{{- if and (include "dapr.scheduler.enabled" .Values.global) (ne (include "dapr.scheduler.replicas" .) "1") }}
{{- include "dapr.disruptionBudget" (dict "root" . "service" "scheduler" "name" "dapr-scheduler-server" "ha" true) }}
{{- end }}
