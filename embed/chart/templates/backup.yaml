{{- if include "dapr.backup.enabled" . }}
{{- $global := .Values.global }}
{{- $backup := .Values.schedulerBackup }}
{{- if not $global.mtls.enabled }}
{{- fail "schedulerBackup.enabled needs global.mtls.enabled=true: the scheduler knows the backup by its certificate" }}
{{- end }}
{{- if not (and $backup.schedule $backup.keep $backup.storageSize) }}
{{- fail "schedulerBackup lacks its defaults: use --reset-then-reuse-values in place of --reuse-values" }}
{{- end }}
{{- /* The pod has the scheduler's image, log level and user, but no replicas to keep away from. */}}
{{- $values := omit .Values.dapr_scheduler "replicaCount" "topologySpreadConstraints" "extraEnvVars" }}
{{- $_ := set $values "global" (mergeOverwrite (deepCopy $global) (dict "ha" (dict "enabled" false))) }}
{{- $_ := set $values "runAsNonRoot" $values.securityContext.runAsNonRoot }}
{{- $_ := set $values "resources" $backup.resources }}
{{- $root := dict "Release" .Release "Capabilities" .Capabilities "Chart" .Chart "Values" $values }}
{{- $ctx := dict "root" $root "service" "scheduler-backup" "name" "dapr-scheduler-backup" }}
{{- $_ := set $ctx "fsGroup" (int64 $values.securityContext.fsGroup) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dapr-scheduler-backup
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "dapr.labels" $ctx | nindent 4 }}
# The backup does not use the API server.
automountServiceAccountToken: false
{{- if not $backup.existingClaim }}
{{- $inherited := include "dapr.backup.inheritedClass" . }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: dapr-scheduler-backup
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "dapr.labels" $ctx | nindent 4 }}
  # The backups outlive the release, under Helm and under GitOps.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
    {{- with $inherited }}
    dapr.io/inherited-storage-class: {{ . | quote }}
    {{- end }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with $backup.storageClassName | default $inherited }}
  storageClassName: {{ . | quote }}
  {{- end }}
  resources:
    requests:
      storage: {{ $backup.storageSize }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dapr-scheduler-backup
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "dapr.labels" $ctx | nindent 4 }}
spec:
  replicas: 1
  # Only one pod may write to the volume.
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app: dapr-scheduler-backup
  template:
    metadata:
      labels:
        {{- include "dapr.podLabels" $ctx | nindent 8 }}
      annotations:
        {{- include "dapr.podAnnotations" $ctx | nindent 8 }}
        kubectl.kubernetes.io/default-container: dapr-scheduler-backup
    spec:
      {{- include "dapr.pod" $ctx | nindent 6 }}
      containers:
        - name: dapr-scheduler-backup
          image: {{ include "dapr.image" (dict "root" $root "image" $values.image) }}
          command: [/scheduler, backup]
          args:
            {{- include "dapr.args" $ctx | nindent 12 }}
            - --mode=kubernetes
            - {{ print "--schedule=" $backup.schedule | quote }}
            - --keep={{ int64 $backup.keep }}
            - --scheduler-address=dapr-scheduler-server-a.{{ .Release.Namespace }}.svc{{ $global.dnsSuffix }}:443
            - --trust-domain={{ $global.mtls.controlPlaneTrustDomain }}
            - --sentry-address={{ include "dapr.sentryAddress" $ctx }}
          env:
            {{- include "dapr.env" $ctx | nindent 12 }}
          ports:
            - {name: health, containerPort: 8080, protocol: TCP}
            {{- with include "dapr.metricsPort" $ctx }}
            {{- . | nindent 12 }}
            {{- end }}
          {{- include "dapr.container" $ctx | nindent 10 }}
          volumeMounts:
            {{- include "dapr.identityMounts" $ctx | nindent 12 }}
            - name: backups
              mountPath: /var/run/data/dapr-scheduler-backup
      volumes:
        {{- include "dapr.identityVolumes" $ctx | nindent 8 }}
        - name: backups
          persistentVolumeClaim:
            claimName: {{ $backup.existingClaim | default "dapr-scheduler-backup" | quote }}
{{- end }}
