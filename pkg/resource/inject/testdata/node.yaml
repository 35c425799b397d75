apiVersion: v1
kind: Pod
metadata:
  generateName: nodeapp-6d4b75cb6d-
  namespace: default
  labels: {app: node}
  annotations:
    dapr.io/enabled: "true"
    dapr.io/app-id: "nodeapp"
    dapr.io/app-port: "3000"
spec:
  containers:
  - name: node
    image: hello-node:1
    ports: [{containerPort: 3000}]
    volumeMounts: [{name: kube-api-access-x, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}]
  volumes:
  - name: kube-api-access-x
    projected: {sources: [{serviceAccountToken: {path: token}}]}
