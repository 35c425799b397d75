apiVersion: v1
kind: Pod
metadata:
  generateName: pythonapp-7f8b5d-
  namespace: default
  annotations:
    dapr.io/enabled: "true"
    dapr.io/app-id: "pythonapp"
spec:
  containers:
  - name: python
    image: hello-python:1
    env: [{name: DAPR_HTTP_PORT, value: "3500"}]
