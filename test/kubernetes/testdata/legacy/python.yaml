apiVersion: apps/v1
kind: Deployment
metadata:
  name: pythonapp
  labels: {app: python}
spec:
  replicas: 1
  selector: {matchLabels: {app: python}}
  template:
    metadata:
      labels: {app: python}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/id: "pythonapp"
    spec:
      terminationGracePeriodSeconds: 2
      containers:
        - name: python
          image: localhost/hello-python:1
