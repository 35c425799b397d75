{{- if and (include "dapr.scheduler.enabled" .Values.global) (eq (include "dapr.scheduler.etcd" .) "own") .Values.etcdClientPassword }}
apiVersion: v1
kind: Secret
metadata:
  name: dapr-scheduler-etcd
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "dapr.labels" (dict "root" . "service" "scheduler" "name" "dapr-scheduler-server") | nindent 4 }}
data:
  password: {{ include "dapr.scheduler.text" .Values.etcdClientPassword | b64enc | quote }}
{{- end }}
