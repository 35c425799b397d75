# Only for dry runs.
apiVersion: v1
kind: Pod
metadata:
  name: trial
  annotations:
    dapr.io/enabled: "true"
    dapr.io/app-id: trial
spec:
  containers:
    - name: probe
      image: localhost/probe:1
