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
  volumes: [{name: azure-identity-token, projected: {sources: [{serviceAccountToken: {path: token}}]}}]
  containers:
    - name: placeholder
      image: placeholder.invalid/none
      env: [{name: AZURE_CLIENT_ID, value: shop}, {name: DAPR_JOIN, value: "false"}]
      volumeMounts: [{name: azure-identity-token, mountPath: /var/run/secrets/azure/tokens}]
