# The Configuration of a self-hosted shop that signs.
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: shop}
spec:
  mtls: {enabled: true}
  features: [{name: WorkflowHistorySigning, enabled: true}]
  workflow:
    keys: [{name: order, key: input.data.tenant}, {name: parent, key: input.data.tenant}, {name: preorder, key: input.data.tenant}]
