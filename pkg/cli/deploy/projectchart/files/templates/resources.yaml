{{- /* The passwords come from variables, because a Component can have only one secret store, which may be the user's. */}}
{{- $postgres := list (dict "name" "connectionString" "envRef" "PROJECT_POSTGRES") }}
{{- if include "hasPostgres" . }}
{{- $postgres = list (dict "name" "host" "value" (printf "%s-postgres" .Release.Name)) (dict "name" "database" "value" "postgres") (dict "name" "user" "value" "dapr") (dict "name" "password" "envRef" "PROJECT_POSTGRES") }}
{{- end }}
{{- $redis := list (dict "name" "redisHost" "value" (.Values.redis.host | default (printf "%s-redis:6379" .Release.Name))) }}
{{- if or (include "hasRedis" .) .Values.redis.passwordSecret }}
{{- $redis = append $redis (dict "name" "redisPassword" "envRef" "PROJECT_REDIS") }}
{{- end }}
{{- if and .Values.redis.host .Values.redis.tls }}
{{- $redis = append $redis (dict "name" "enableTLS" "value" "true") }}
{{- end }}

{{- range $name, $connection := dict "postgres" $postgres "redis" $redis }}
{{- range (get $.Values $name).components }}
{{- $component := deepCopy . }}
{{- $settings := include (printf "%sNames" $name) (dict "root" $ "component" $component) | fromJsonArray }}
{{- $_ := set $component.spec "metadata" (concat $settings $connection) }}
---
{{ toYaml $component }}
{{- end }}
{{- end }}

{{- range .Values.resources }}
{{- $resource := deepCopy . }}
{{- /* A sidecar of the previous release takes a policy without a namespace for one of "default", and would deny the project's own calls. */}}
{{- range dig "spec" "accessControl" "policies" list $resource }}
{{- $_ := set . "namespace" (.namespace | default $.Release.Namespace) }}
{{- end }}
{{- if include "isForBackups" (dict "root" $ "resource" .) }}{{ $_ := set $resource "scopes" (append .scopes (include "backupAppID" $)) }}{{ end }}
{{- if eq .kind "Configuration" }}
{{- with include "tracing" (dict "root" $ "resource" .) | fromJson }}{{ $_ := set $resource "spec" (set ($resource.spec | default dict) "tracing" .) }}{{ end }}
{{- end }}
---
{{ toYaml $resource }}
{{- end }}
