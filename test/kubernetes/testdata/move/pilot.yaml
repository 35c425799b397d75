# The Configuration of the pilot, which does not sign.
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: shop}
spec:
  workflow:
    keys: [{name: order, key: input.data.tenant}, {name: parent, key: input.data.tenant}, {name: preorder, key: input.data.tenant}]
