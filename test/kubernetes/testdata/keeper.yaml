# An app that names a missing pull Secret, with one store on a volume claim and two that keep their data in the pod.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: kept}
spec: {type: binarystore.localstorage, version: v1, metadata: [{name: rootPath, value: /kept/files}]}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: scratch}
spec: {type: state.sqlite, version: v1, metadata: [{name: connectionString, value: /scratch/state.db}]}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: memory}
spec: {type: pubsub.in-memory, version: v1, metadata: []}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: kept}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: keeper}
spec:
  selector: {matchLabels: {app: keeper}}
  template:
    metadata:
      labels: {app: keeper}
      annotations: {dapr.io/enabled: "true", dapr.io/app-id: keeper, dapr.io/volume-mounts-rw: "kept:/kept,scratch:/scratch"}
    spec:
      terminationGracePeriodSeconds: 2
      imagePullSecrets: [{name: login}]
      containers: [{name: probe, image: "localhost/probe:1", args: [wait]}]
      volumes:
        - {name: kept, persistentVolumeClaim: {claimName: kept}}
        - {name: scratch, emptyDir: {}}
