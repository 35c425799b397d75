apiVersion: v1
kind: Pod
metadata:
  generateName: win-
  namespace: shop
  annotations:
    dapr.io/enabled: "true"
    dapr.io/sidecar-image: daprd-windows:1
    dapr.io/env: 'SSL_CERT_DIR=C:\certs'
    dapr.io/placement-host-address: "10.1.1.1:50005"
    dapr.io/grpc-port: "3500"
spec:
  os: {name: windows}
  tolerations: [{key: virtual, operator: Exists}]
  containers: [{name: app, image: app:1}]
