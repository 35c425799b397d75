{{/* What the pods of a Deployment and of a migration have in common. .app has the values of the app .id. */}}

{{/* The fields of the pod but its containers, as JSON. */}}
{{- define "appPod" -}}
{{- $app := .app }}
{{- $pod := mergeOverwrite (dict "enableServiceLinks" false) (deepCopy ($app.pod | default dict)) }}
{{- if and .root.Values.architecture (not $app.image) }}
{{- $pod = merge $pod (dict "nodeSelector" (dict "kubernetes.io/arch" .root.Values.architecture)) }}
{{- end }}
{{- toJson $pod }}
{{- end }}

{{/* The app's container, without probes. .env has variables below the user's, and .tokenSecrets the Secret of each token by its variable. */}}
{{- define "appContainer" -}}
{{- $root := .root }}
{{- $app := .app }}
{{- $image := $app.image | default (get $root.Values.images ($app.build | default "")) -}}
- name: app
  image: {{ required (printf "the app %s has no image: set images.%s" .id ($app.build | default "NAME")) $image | toJson }}
  {{- with $app.imagePullPolicy }}
  imagePullPolicy: {{ toJson . }}
  {{- end }}
  {{- with $app.workingDir }}
  workingDir: {{ toJson . }}
  {{- end }}
  {{- /* Kubernetes expands $(NAME) and $$ in commands and variables, and a run file does not. */}}
  {{- with $app.command }}
  command: {{ toJson . | replace "$" "$$" }}
  {{- end }}
  env:
  {{- range $name, $value := mergeOverwrite .env $app.env }}
  - {name: {{ toJson $name }}, value: {{ toString $value | replace "$" "$$" | toJson }}}
  {{- end }}
  {{- with $app.database }}
  {{- include "databaseLogin" (dict "root" $root "database" . "variable" "DATABASE_URL") | fromJsonArray | toYaml | nindent 2 }}
  {{- end }}
  {{- range $variable, $secret := .tokenSecrets }}
  {{- if and $secret (not (hasKey $app.env $variable)) }}
  - {name: {{ $variable }}, valueFrom: {secretKeyRef: {name: {{ toJson $secret }}, key: token}}}
  {{- end }}
  {{- end }}
  envFrom:
  - secretRef: {name: {{ printf "%s-env-%s" $root.Release.Name .id | toJson }}, optional: true}
  {{- with $app.envSecret }}
  - secretRef: {name: {{ toJson . }}}
  {{- end }}
  {{- /* Kubernetes would read a null as the amount 0. */}}
  {{- range $amounts := pick ($app.resources | default dict) "requests" "limits" }}
  {{- range $name, $amount := $amounts }}{{ if kindIs "invalid" $amount }}{{ $_ := unset $amounts $name }}{{ end }}{{ end }}
  {{- end }}
  resources: {{ toJson $app.resources }}
  securityContext: {{ toJson $app.securityContext }}
  terminationMessagePolicy: FallbackToLogsOnError
{{- end }}
