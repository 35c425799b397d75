# Sends calls, events, jobs, actor writes and nested actor calls to the apps of hosts.yaml, from the node that stays.
apiVersion: v1
kind: Service
metadata: {name: traffic}
spec:
  selector: {app: traffic}
  ports: [{port: 80, targetPort: 3000}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: traffic}
spec:
  replicas: 1
  selector: {matchLabels: {app: traffic}}
  template:
    metadata:
      labels: {app: traffic}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: traffic
    spec:
      nodeSelector: {kubernetes.io/hostname: kubeone}
      terminationGracePeriodSeconds: 2
      containers:
        - name: probe
          image: localhost/probe:1
          args: [traffic, ":3000"]
