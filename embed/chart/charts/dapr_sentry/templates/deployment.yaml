{{- $ctx := dict "root" . "service" "sentry" "name" "dapr-sentry" }}
{{- $global := .Values.global }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dapr-sentry
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "dapr.labels" $ctx | nindent 4 }}
  {{- with .Values.deploymentAnnotations }}
  annotations:
    {{- include "dapr.texts" . | trim | nindent 4 }}
  {{- end }}
spec:
  {{- include "dapr.scale" $ctx | nindent 2 }}
  selector:
    matchLabels:
      app: dapr-sentry
  template:
    metadata:
      labels:
        {{- include "dapr.podLabels" $ctx | nindent 8 }}
      annotations:
        {{- include "dapr.podAnnotations" $ctx | nindent 8 }}
    spec:
      {{- include "dapr.pod" $ctx | nindent 6 }}
      containers:
        - name: dapr-sentry
          image: {{ include "dapr.image" (dict "root" . "image" .Values.image) }}
          command: [/sentry]
          args:
            {{- include "dapr.args" $ctx | nindent 12 }}
            - --mode={{ .Values.mode }}
            - --port={{ .Values.ports.targetPort }}
            - --trust-domain={{ .Values.tls.trustDomain | default $global.mtls.controlPlaneTrustDomain }}
            - --issuer-ca-filename={{ $global.issuerFilenames.ca }}
            - --issuer-certificate-filename={{ $global.issuerFilenames.cert }}
            - --issuer-key-filename={{ $global.issuerFilenames.key }}
            {{- if .Values.jwt.enabled }}
            - --jwt-enabled=true
            {{- with .Values.jwt.keyFilename }}
            - --jwt-key-filename={{ . }}
            {{- end }}
            {{- with .Values.jwt.jwksFilename }}
            - --jwks-filename={{ . }}
            {{- end }}
            {{- with .Values.jwt.signingAlgorithm }}
            - --jwt-signing-algorithm={{ . }}
            {{- end }}
            {{- with .Values.jwt.issuer }}
            - --jwt-issuer={{ . }}
            {{- end }}
            {{- with .Values.jwt.keyID }}
            - --jwt-key-id={{ . }}
            {{- end }}
            {{- end }}
            {{- if .Values.oidc.enabled }}
            - --oidc-enabled=true
            - --oidc-server-listen-port={{ .Values.oidc.server.port }}
            - --oidc-server-listen-address={{ .Values.oidc.server.address }}
            - --oidc-server-tls-enabled={{ .Values.oidc.tls.enabled }}
            {{- with .Values.oidc.tls.certFile }}
            - --oidc-server-tls-cert-file={{ . }}
            {{- end }}
            {{- with .Values.oidc.tls.keyFile }}
            - --oidc-server-tls-key-file={{ . }}
            {{- end }}
            {{- with .Values.oidc.jwksURI }}
            - --oidc-jwks-uri={{ . }}
            {{- end }}
            {{- with .Values.oidc.pathPrefix }}
            - --oidc-path-prefix={{ . }}
            {{- end }}
            {{- with .Values.oidc.allowedHosts }}
            - --oidc-allowed-hosts={{ kindIs "string" . | ternary . (join "," (kindIs "string" . | ternary list .)) }}
            {{- end }}
            {{- end }}
            {{- with .Values.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env:
            {{- include "dapr.env" $ctx | nindent 12 }}
            {{- if eq (toString .Values.tls.autoRenew) "false" }}
            - name: DAPR_SENTRY_AUTO_RENEW
              value: "false"
            {{- end }}
          ports:
            - {name: grpc, containerPort: {{ .Values.ports.targetPort }}, protocol: TCP}
            - {name: health, containerPort: 8080, protocol: TCP}
            {{- if .Values.oidc.enabled }}
            - {name: oidc, containerPort: {{ .Values.oidc.server.port }}, protocol: TCP}
            {{- end }}
            {{- with include "dapr.metricsPort" $ctx }}
            {{- . | nindent 12 }}
            {{- end }}
          {{- include "dapr.container" $ctx | nindent 10 }}
          volumeMounts:
            - name: dapr-trust-bundle
              mountPath: /var/run/secrets/dapr.io/tls
              readOnly: true
            {{- if $global.mtls.mountSentryVolume }}
            - name: credentials
              mountPath: /var/run/secrets/dapr.io/credentials
              readOnly: true
            {{- end }}
            {{- with include "dapr.extraMounts" $ctx }}
            {{- . | nindent 12 }}
            {{- end }}
        {{- with include "dapr.extraContainers" $ctx }}
        {{- . | nindent 8 }}
        {{- end }}
      volumes:
        - name: dapr-trust-bundle
          configMap:
            name: dapr-trust-bundle
        {{- if $global.mtls.mountSentryVolume }}
        - name: credentials
          secret:
            secretName: dapr-trust-bundle
        {{- end }}
        {{- with include "dapr.extraVolumes" $ctx }}
        {{- . | nindent 8 }}
        {{- end }}
