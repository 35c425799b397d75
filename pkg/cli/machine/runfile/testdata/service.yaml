apiVersion: v1
kind: Service
metadata:
  labels:
    app: nodeapp
    app.kubernetes.io/managed-by: dapr-cli
  name: nodeapp
  namespace: default
spec:
  ports:
  - port: 80
    protocol: TCP
    targetPort: 3000
  selector:
    app: nodeapp
  type: LoadBalancer
