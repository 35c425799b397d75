{{- /* Each is printed as it is, so braces in an alert or in a ConfigMap stay. */}}
{{- range .Values.manifests }}
---
{{ . }}
{{- end }}
