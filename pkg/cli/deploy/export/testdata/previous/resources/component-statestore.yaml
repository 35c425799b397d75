apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: statestore
scopes:
- billing
- orders
spec:
  metadata:
  - name: tablePrefix
    value: dapr_statestore_
  - name: host
    value: shop-postgres
  - name: user
    value: postgres
  - envRef: PROJECT_POSTGRES
    name: password
  type: state.postgresql
  version: v2
