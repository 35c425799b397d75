apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: searchstore
spec:
  type: search.sqlite
  version: v1
  metadata:
  - name: connectionString
    value: documents.db
