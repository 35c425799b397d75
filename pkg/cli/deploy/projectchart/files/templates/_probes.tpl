{{/*
The probes of an app's container. They ask the sidecar, which checks the app in its own protocol and on any address.
So a pod that the injector has missed cannot replace a working one either.
*/}}
{{- define "probes" -}}
{{- $ask := dict "httpGet" (dict "port" 3501 "path" "/v1.0/healthz?only=app") "timeoutSeconds" 3 }}
{{- $probes := dict "readinessProbe" (merge (dict "periodSeconds" 2) $ask) }}

{{- /* Only an app with a health check can be known to hang. Until it has passed that once, it may still be compiling. */}}
{{- $hasHealthCheck := include "isTrue" (get .annotations "dapr.io/enable-app-health-check") }}
{{- if or $hasHealthCheck .livenessProbe }}
{{- $_ := set $probes "startupProbe" (merge (dict "periodSeconds" 1 "failureThreshold" 900) $ask) }}
{{- $_ := set $probes "livenessProbe" (merge (dict "periodSeconds" 10 "failureThreshold" 6) $ask) }}
{{- else if .service }}
{{- /* The kubelet calls the pod's address, as the Service does. A server that listens only on 127.0.0.1 fails. */}}
{{- $_ := set $probes "startupProbe" (dict "tcpSocket" (dict "port" (int .port)) "periodSeconds" 1 "failureThreshold" 900) }}
{{- else }}
{{- $_ := set $probes "startupProbe" (dict "tcpSocket" (dict "port" 3501) "periodSeconds" 1 "failureThreshold" 180) }}
{{- end }}

{{- /* A host name must not reach a pod that would open the sidecar's routes: see _hosts.tpl. */}}
{{- if .host }}
{{- $exposure := dict "port" 3501 "path" (include "exposurePath" .) }}
{{- $_ := set $probes "startupProbe" (dict "httpGet" $exposure "timeoutSeconds" 10 "periodSeconds" 1 "failureThreshold" 900) }}
{{- end }}

{{- range $name, $probe := deepCopy $probes }}
{{- $given := get $ $name | default dict }}
{{- if pick $given "exec" "httpGet" "tcpSocket" "grpc" }}{{ $probe = omit $probe "httpGet" "tcpSocket" }}{{ end }}
{{ $name }}: {{ mergeOverwrite $probe $given | toJson }}
{{- end }}
{{- end }}
