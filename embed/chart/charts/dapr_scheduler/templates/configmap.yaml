{{- /*
The scheduler writes here when its data was created and which store has it, and so notices when that is lost.
Helm does not touch data that was never in a manifest.
*/ -}}
{{- if include "dapr.scheduler.enabled" .Values.global }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: dapr-scheduler-data
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "dapr.labels" (dict "root" . "service" "scheduler" "name" "dapr-scheduler-server") | nindent 4 }}
{{- end }}
