# The Configuration of the shop, in the pilot and in the cluster.
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: shop}
spec:
  mtls: {enabled: true}
  features: [{name: WorkflowHistorySigning, enabled: true}]
  workflow:
    keys: [{name: order, key: input.data.tenant}, {name: parent, key: input.data.tenant}, {name: preorder, key: input.data.tenant}]
