# Puts the app counters of hosts.yaml behind a Service, and requests its page twenty times a second.
apiVersion: v1
kind: Service
metadata: {name: website}
spec:
  selector: {app: counters}
  ports: [{port: 80, targetPort: 3000}]
---
apiVersion: v1
kind: Pod
metadata:
  name: load
  labels: {app: load}
  annotations:
    dapr.io/enabled: "true"
    dapr.io/app-id: load
spec:
  terminationGracePeriodSeconds: 2
  containers:
    - name: probe
      image: localhost/probe:1
      args: [load, "http://website/page"]
