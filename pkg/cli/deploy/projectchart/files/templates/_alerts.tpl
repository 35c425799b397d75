{{/* The groups of files/alerts.yaml for this release, as JSON. */}}
{{- define "alertGroups" -}}
{{- $file := .Files.Get "alerts.yaml" | replace "NAMESPACE" .Release.Namespace | replace "PROJECT" .Release.Name | fromYaml }}
{{- range $file.groups }}
{{- $rules := list }}
{{- range .rules }}
{{- $_ := set .labels "project" $.Release.Name }}
{{- if not (has .alert $.Values.alerts.disabled) }}{{ $rules = append $rules . }}{{ end }}
{{- end }}
{{- $_ := set . "rules" $rules }}
{{- end }}
{{- toJson $file }}
{{- end }}

{{/* The mistakes in the values for alerts, as a JSON list. */}}
{{- define "alertProblems" -}}
{{- $names := list }}
{{- range (.Files.Get "alerts.yaml" | fromYaml).groups }}{{ range .rules }}{{ $names = append $names .alert }}{{ end }}{{ end }}
{{- $problems := list }}
{{- range .Values.alerts.disabled }}
{{- if not (has . $names) }}{{ $problems = append $problems (printf "alerts.disabled: there is no alert %q; the alerts are %s" . (join ", " $names)) }}{{ end }}
{{- end }}
{{- toJson $problems }}
{{- end }}
