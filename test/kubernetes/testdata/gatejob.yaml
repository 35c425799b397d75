apiVersion: batch/v1
kind: Job
metadata:
  name: report
spec:
  template:
    metadata:
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: report
    spec:
      restartPolicy: Never
      nodeName: kubeone
      containers:
      - name: app
        image: localhost/doctor-app:1
        args: [echo]
