{{- if include "hasTraceStore" . }}
{{- $name := printf "%s-traces" .Release.Name }}
{{- /* Without the label app.kubernetes.io/instance, no deployment waits for this pod, or fails with it. */}}
{{- $labels := dict "app.kubernetes.io/name" "traces" "app.kubernetes.io/component" "traces" "deploy.dapr.io/trace-store" $name | toJson }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  selector: {{ $labels }}
  ports: [{name: http-spans, port: 9411}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  podSelector:
    matchLabels: {{ $labels }}
  policyTypes: [Ingress]
  ingress:
  - from: [{podSelector: {matchLabels: {deploy.dapr.io/project: {{ toJson .Release.Name }}}}}]
    ports: [{port: 9411}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  replicas: 1
  # Two pods would each get some of the spans.
  strategy:
    rollingUpdate: {maxUnavailable: 1, maxSurge: 0}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      # Otherwise, the emptyDir would keep the autoscaler from removing the node.
      annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict: "true"}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- include "runtimePod" . | nindent 6 }}
      containers:
      - name: traces
        {{- include "runtimeContainer" . | nindent 8 }}
        command: [/controlplane, traces, --data-dir=/tmp/traces, --port=9411, --read-port=9412, --healthz-port=8080, --enable-metrics=false]
        # The port "read" is on 127.0.0.1, where only a port-forward reaches it.
        ports: [{name: spans, containerPort: 9411}, {name: read, containerPort: 9412}]
        resources: {{ toJson .Values.traces.resources }}
        readinessProbe: {httpGet: {path: /healthz, port: 8080}, periodSeconds: 2, timeoutSeconds: 5}
        livenessProbe: {tcpSocket: {port: 9411}, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 12}
        volumeMounts: [{name: data, mountPath: /tmp}]
      # The store bounds its own file. The rest is room for SQLite's log and temporary files.
      volumes: [{name: data, emptyDir: {sizeLimit: 1Gi}}]
{{- end }}
