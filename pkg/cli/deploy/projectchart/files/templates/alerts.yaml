{{- $alerts := .Values.alerts }}
{{- if $alerts.enabled }}
{{- $apis := .Capabilities.APIVersions }}
{{- $hasOperator := and ($apis.Has "monitoring.coreos.com/v1/PrometheusRule") ($apis.Has "monitoring.coreos.com/v1/PodMonitor") }}
{{- $kind := $alerts.kind | default (ternary "PrometheusRule" "ConfigMap" $hasOperator) }}
{{- $name := printf "%s-alerts" .Release.Name }}
{{- $labels := include "labels" (dict "root" . "name" "alerts" "component" "monitoring") | fromJson }}
{{- $labels = mergeOverwrite $labels $alerts.labels }}
{{- $rules := include "alertGroups" . | fromJson }}
---
{{- if eq $kind "ConfigMap" }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ toJson $name }}
  labels: {{ toJson $labels }}
data:
  {{- dict "rules.yaml" (toYaml $rules) | toYaml | nindent 2 }}
{{- else }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ toJson $name }}
  labels: {{ toJson $labels }}
spec:
  {{- toYaml $rules | nindent 2 }}
{{- if $alerts.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ printf "%s-sidecars" .Release.Name | toJson }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/instance: {{ toJson .Release.Name }}, app.kubernetes.io/component: app, dapr.io/metrics-enabled: "true"}
  podMetricsEndpoints:
  - port: dapr-metrics
{{- end }}
{{- end }}
{{- end }}
