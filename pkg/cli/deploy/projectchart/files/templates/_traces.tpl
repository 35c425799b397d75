{{/* Not empty if the sidecars with the Configuration .resource send their spans to the release's trace store. */}}
{{- define "usesTraceStore" -}}
{{- $values := .root.Values }}
{{- if and (eq .resource.kind "Configuration") $values.runtimeImage }}
{{- $tracing := dig "spec" "tracing" dict .resource }}
{{- $hasCollector := or $values.traces.collector (dig "zipkin" "endpointAddress" "" $tracing) (dig "otel" "endpointAddress" "" $tracing) }}
{{- /* The variables of a sidecar can name a collector too. */}}
{{- range $id, $_ := $values.apps }}
{{- $app := include "app" (dict "root" $.root "id" $id) | fromJson }}
{{- $variables := list $app.annotations $app.sidecarEnv $app.sidecarSecrets | toJson }}
{{- if and (eq (get $app.annotations "dapr.io/config") $.resource.metadata.name) (regexMatch "OTEL_EXPORTER_OTLP_(TRACES_)?ENDPOINT" $variables) }}
{{- $hasCollector = true }}
{{- end }}
{{- end }}
{{- $isOn := include "samplingRate" . | float64 }}
{{- if and $isOn (not $hasCollector) }}true{{ end }}
{{- end }}
{{- end }}

{{- define "samplingRate" }}{{ .root.Values.traces.samplingRate | default (dig "spec" "tracing" "samplingRate" "" .resource) | default "0.1" }}{{ end }}

{{- define "hasTraceStore" }}{{ range .Values.resources }}{{ include "usesTraceStore" (dict "root" $ "resource" .) }}{{ end }}{{ end }}

{{/* The field spec.tracing of the Configuration .resource, as JSON. */}}
{{- define "tracing" -}}
{{- $tracing := dig "spec" "tracing" dict .resource | deepCopy }}
{{- $collector := .root.Values.traces.collector }}
{{- if include "usesTraceStore" . }}
{{- $collector = printf "http://%s-traces:9411/api/v2/spans" .root.Release.Name }}
{{- end }}
{{- if or $collector .root.Values.traces.samplingRate }}{{ $_ := set $tracing "samplingRate" (include "samplingRate" .) }}{{ end }}
{{- /* The headers of another collector may be its secrets. */}}
{{- if $collector }}{{ $tracing = omit $tracing "zipkin" "otel" }}{{ end }}
{{- if eq $collector "none" }}
{{- $_ := set $tracing "samplingRate" "0" }}
{{- else if hasSuffix "/api/v2/spans" $collector }}
{{- $_ := set $tracing "zipkin" (dict "endpointAddress" $collector) }}
{{- else if $collector }}
{{- $_ := set $tracing "otel" (dict "endpointAddress" $collector "protocol" "http" "isSecure" (hasPrefix "https:" $collector)) }}
{{- end }}
{{- toJson $tracing }}
{{- end }}
