{{/*
An app's host name reaches a pod only if its startup probe has shown that this opens none of the sidecar's routes. So each
published prefix has a Service, which selects the label of the pods whose probe covers that prefix. The old pods of an
app thus get no requests for a new host name or prefix, and keep getting those for the others.
*/}}

{{/* The prefixes that the app .app publishes, as a JSON list. Each has its path, the label of its pods, and its Service. */}}
{{- define "published" -}}
{{- $all := list }}
{{- if .app.host }}
{{- range .app.paths | default (list "") | uniq }}
{{- $hash := printf "%s %s" $.id . | sha256sum | trunc 8 }}
{{- $service := printf "%s-public-%s" (trunc 47 $.id) $hash }}
{{- $all = append $all (dict "path" (default "/" .) "label" (print "deploy.dapr.io/public-" $hash) "service" $service) }}
{{- end }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* The path of the startup probe of an app with a host name. */}}
{{- define "exposurePath" -}}
/v1.0/healthz/exposure{{ with .paths }}?prefix={{ join "&prefix=" . }}{{ end }}
{{- end }}

{{/* The mistakes in the values for host names, as a JSON list. */}}
{{- define "hostProblems" -}}
{{- $problems := list }}
{{- $ingress := .Values.ingress }}
{{- $owners := dict }}
{{- range $id, $_ := .Values.apps }}
{{- $app := include "app" (dict "root" $ "id" $id) | fromJson }}
{{- $found := list }}
{{- if $app.host }}
{{- $isName := regexMatch `^([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?\.)*[a-z]([-a-z0-9]{0,61}[a-z0-9])?$` $app.host }}
{{- if or (not $isName) (gt (len $app.host) 253) }}
{{- $found = append $found "host: write a DNS name in lower case, such as shop.example.com, without a scheme, a port, a path or a wildcard" }}
{{- end }}
{{- with get $owners $app.host }}{{ $found = append $found (printf "host: the app %s has this host name too; give each app its own" .) }}{{ end }}
{{- $_ := set $owners $app.host $id }}
{{- if not $app.port }}{{ $found = append $found "host: the app has no port; give it an appPort in the run file" }}{{ end }}
{{- $protocol := get $app.annotations "dapr.io/app-protocol" | default "http" | lower }}
{{- if or (ne $protocol "http") (include "isTrue" (get $app.annotations "dapr.io/app-ssl")) }}
{{- $found = append $found "host: only an app with the appProtocol http can get one, because each controller has its own settings for the others; set service, and write the Ingress yourself" }}
{{- end }}
{{- if pick $app.startupProbe "exec" "httpGet" "tcpSocket" "grpc" }}
{{- $found = append $found "startupProbe: with a host name, this probe checks that the sidecar's routes stay closed; move your handler to readinessProbe" }}
{{- end }}
{{- if and $app.tlsSecret $ingress.gateway }}
{{- $found = append $found (printf "tlsSecret: a Gateway has its certificates in its listeners; name the Secret in those of %s, and remove this value" $ingress.gateway) }}
{{- end }}
{{- else if or $app.paths $app.tlsSecret }}
{{- $found = append $found "host: paths and tlsSecret need a host name; set it, or remove them" }}
{{- end }}
{{- if gt (len ($app.paths | default list)) 16 }}{{ $found = append $found "paths: list at most 16 prefixes" }}{{ end }}
{{- range $app.paths }}
{{- if or (not (regexMatch `^/([-\w.~]+/?)*$` .)) (regexMatch `/\.\.?(/|$)` .) (gt (len .) 200) }}
{{- $found = append $found (printf "paths: %q is no prefix such as /api; use up to 200 letters, digits and -_.~ between single slashes" .) }}
{{- else if regexMatch `^/(dapr|actors|job)(/|$)` (lower .) }}
{{- $found = append $found (printf "paths: only the sidecar may call %s; remove it" .) }}
{{- end }}
{{- end }}
{{- range $found }}{{ $problems = append $problems (printf "apps.%s.%s" $id .) }}{{ end }}
{{- end }}
{{- if and $ingress.gateway (not (regexMatch `^[-a-z0-9]+/[-a-z0-9.]+$` $ingress.gateway)) }}
{{- $problems = append $problems "ingress.gateway: write NAMESPACE/NAME" }}
{{- end }}
{{- if and $ingress.gateway $ingress.class }}
{{- $problems = append $problems "ingress.class and ingress.gateway exclude each other; remove one" }}
{{- end }}
{{- if and $ingress.gateway (not (has $ingress.issuer (list "" "none"))) }}
{{- $problems = append $problems (printf "ingress.issuer: a Gateway has its certificates in its listeners; put cert-manager's annotation on %s, and remove this value" $ingress.gateway) }}
{{- end }}
{{- toJson $problems }}
{{- end }}
