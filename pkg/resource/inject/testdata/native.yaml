apiVersion: v1
kind: Pod
metadata:
  name: job
  namespace: batch
  annotations:
    dapr.io/enabled: "true"
    dapr.io/app-id: "job"
    dapr.io/enable-native-sidecar: "true"
spec:
  restartPolicy: Never
  initContainers: [{name: prepare, image: prepare:1}]
  containers: [{name: job, image: job:1}]
