{{/* Not empty if the release makes backups. They have only what the bundled servers and the scheduler store. */}}
{{- define "hasBackups" }}{{ if and .Values.backup.enabled .Values.runtimeImage (or (include "hasPostgres" .) (include "hasRedis" .)) }}true{{ end }}{{ end }}

{{/* The app ID of the sidecar in a backup's pod, which the scheduler knows. */}}
{{- define "backupAppID" }}dapr-project-backup{{ end }}

{{/* The Component that the value backup.store names, as JSON. It is empty if there is none. */}}
{{- define "backupStore" -}}
{{- $found := dict }}
{{- range .Values.resources }}
{{- if and (eq .kind "Component") (eq .metadata.name $.Values.backup.store) (hasPrefix "binarystore." .spec.type) }}{{ $found = . }}{{ end }}
{{- end }}
{{- toJson $found }}
{{- end }}

{{/* Not empty if the sidecar of a backup loads .resource: the object store, or the secret store with its password. */}}
{{- define "isForBackups" -}}
{{- with include "backupStore" .root | fromJson }}
{{- $names := list .metadata.name (dig "auth" "secretStore" "" .) }}
{{- if and (eq $.resource.kind "Component") $.resource.scopes (has $.resource.metadata.name $names) }}true{{ end }}
{{- end }}
{{- end }}

{{/* The variables that lead to the servers, as a JSON list. Only a restore gets those of the user's own. */}}
{{- define "backupLogins" -}}
{{- $postgres := .Values.postgres }}
{{- $redis := .Values.redis }}
{{- $env := list }}
{{- if include "hasPostgres" . }}
{{- $env = append $env (dict "name" "BACKUP_POSTGRES_PASSWORD" "valueFrom" (include "password" (dict "root" . "key" "postgres-owner") | fromJson)) }}
{{- $env = append $env (dict "name" "BACKUP_POSTGRES" "value" (printf "host=%s-postgres dbname=postgres user=dapr sslmode=disable connect_timeout=10 password='$(BACKUP_POSTGRES_PASSWORD)'" .Release.Name)) }}
{{- else if and .Values.backup.restoring $postgres.components }}
{{- $env = append $env (dict "name" "BACKUP_POSTGRES" "valueFrom" (dict "secretKeyRef" (dict "name" $postgres.connectionSecret "key" "connectionString"))) }}
{{- end }}
{{- if or (include "hasPostgres" .) .Values.backup.restoring }}
{{- $env = append $env (dict "name" "BACKUP_DATABASES" "value" (join " " $postgres.databases)) }}
{{- range $i, $database := $postgres.databases }}
{{- $env = concat $env (include "databaseLogin" (dict "root" $ "database" $database "variable" (printf "BACKUP_DATABASE_%d" $i)) | fromJsonArray) }}
{{- if include "hasPostgres" $ }}
{{- /* postgres-database.sh creates this user. */}}
{{- $name := include "databaseName" (dict "database" $database) }}
{{- $url := printf "postgresql://bak_%s:$(BACKUP_DATABASE_%d_PASSWORD)@%s-postgres:5432/%s?sslmode=disable" (trimPrefix "app_" $name) $i $.Release.Name $name }}
{{- $env = append $env (dict "name" (printf "BACKUP_DATABASE_%d_READER" $i) "value" $url) }}
{{- end }}
{{- end }}
{{- end }}
{{- if include "hasRedis" . }}
{{- $env = append $env (dict "name" "BACKUP_REDIS" "value" (printf "%s-redis:6379" .Release.Name)) }}
{{- $env = append $env (dict "name" "BACKUP_REDIS_PASSWORD" "valueFrom" (include "password" (dict "root" . "key" "redis") | fromJson)) }}
{{- else if and .Values.backup.restoring $redis.components }}
{{- $env = append $env (dict "name" "BACKUP_REDIS" "value" $redis.host) }}
{{- $env = append $env (dict "name" "BACKUP_REDIS_TLS" "value" (toString $redis.tls)) }}
{{- with $redis.passwordSecret }}
{{- $env = append $env (dict "name" "BACKUP_REDIS_PASSWORD" "valueFrom" (dict "secretKeyRef" (dict "name" . "key" "password"))) }}
{{- end }}
{{- end }}
{{- toJson $env }}
{{- end }}
