# The walkthrough's node.yaml, as it was written in 2019.
apiVersion: v1
kind: Pod
metadata:
  generateName: nodeapp-6d4b75cb6d-
  namespace: default
  labels: {app: node}
  annotations:
    dapr.io/enabled: "true"
    dapr.io/id: "nodeapp"
    dapr.io/port: "3000"
spec:
  containers:
  - name: node
    image: hello-node:1
    ports: [{containerPort: 3000}]
    imagePullPolicy: Always
