# shop/config.yaml sends its traces to the collector of "dapr run", which Compose does not have.
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: shop}
spec:
  tracing: {samplingRate: "0", zipkin: {endpointAddress: ""}}
