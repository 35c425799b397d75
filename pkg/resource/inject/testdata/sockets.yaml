apiVersion: v1
kind: Pod
metadata:
  name: app
  namespace: shop
  annotations:
    dapr.io/enabled: "true"
    dapr.io/app-id: "app"
    dapr.io/unix-domain-socket-path: "/tmp/dapr"
    dapr.io/pluggable-components: "store,absent"
    dapr.io/inject-pluggable-components: "true"
    dapr.io/volume-mounts: "data:/data,missing:/missing"
    dapr.io/volume-mounts-rw: "work:/work,data:/data"
spec:
  containers:
  - {name: app, image: app:1}
  - {name: store, image: store:1}
  volumes:
  - {name: data, emptyDir: {}}
  - {name: work, emptyDir: {}}
