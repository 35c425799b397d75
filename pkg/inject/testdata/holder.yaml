apiVersion: v1
kind: Pod
metadata:
  generateName: shop-join-
  namespace: team
  labels:
    dapr.io/join-holder: shop
  annotations:
    dapr.io/enabled: "true"
    dapr.io/app-id: "shop"
    dapr.io/app-port: "8080"
spec:
  restartPolicy: Never
  containers: [{name: placeholder, image: placeholder.invalid/none}]
