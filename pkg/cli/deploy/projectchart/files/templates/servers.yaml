{{- define "postgresContainer" -}}
env:
# A subdirectory, because the root of a volume belongs to root, and may contain lost+found.
- {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
- {name: POSTGRES_PASSWORD, valueFrom: {{ include "password" (dict "root" . "key" "postgres") }}}
- {name: POSTGRES_OWNER_PASSWORD, valueFrom: {{ include "password" (dict "root" . "key" "postgres-owner") }}}
# Unlike the image's own scripts, a probe also runs on an existing volume, and no client gets in before it has passed.
startupProbe: {exec: {command: [sh, -c, {{ .Files.Get "postgres-owner.sh" | replace "\r" "" | toJson }}]}, periodSeconds: 2, timeoutSeconds: 60, failureThreshold: 1800}
readinessProbe: {exec: {command: [pg_isready, -h, 127.0.0.1, -U, postgres]}, periodSeconds: 2, timeoutSeconds: 5}
# The status 1 means that the server recovers, which a restart would only prolong.
livenessProbe: {exec: {command: [sh, -c, "pg_isready -h 127.0.0.1 -U postgres || test $? = 1"]}, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 12}
volumeMounts: [{name: data, mountPath: /var/lib/postgresql/data}]
{{- end }}

{{/* A quarter of the volume, in bytes: while Redis rewrites its files, they can take three times the size of its data. */}}
{{- define "redisMaxMemory" -}}
{{- $size := .Values.redis.size }}
{{- $unit := regexFind "[A-Za-z]*$" $size }}
{{- $factors := dict "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- mulf (trimSuffix $unit $size) (get $factors $unit | default 1) 0.25 | int64 }}
{{- end }}

{{- define "redisContainer" -}}
# With its default settings, a killed Redis loses acknowledged events.
command: [redis-server, --dir, /data, --appendonly, "yes", --appendfsync, always, --maxmemory, {{ .Values.redis.maxMemory | default (include "redisMaxMemory" .) | quote }}, --requirepass, $(REDISCLI_AUTH)]
env:
- {name: REDISCLI_AUTH, valueFrom: {{ include "password" (dict "root" . "key" "redis") }}}
readinessProbe: {exec: {command: [redis-cli, -e, ping]}, periodSeconds: 2, timeoutSeconds: 5}
# Without -e, the probe also passes while the server loads its data.
livenessProbe: {exec: {command: [redis-cli, ping]}, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 12}
volumeMounts: [{name: data, mountPath: /data}]
{{- end }}

{{- if include "hasPostgres" . }}
---
{{- include "server" (dict "root" . "name" "postgres" "port" 5432 "server" .Values.postgres "container" (include "postgresContainer" .)) }}
{{- end }}
{{- if include "hasRedis" . }}
---
{{- include "server" (dict "root" . "name" "redis" "port" 6379 "server" .Values.redis "container" (include "redisContainer" .)) }}
{{- end }}
