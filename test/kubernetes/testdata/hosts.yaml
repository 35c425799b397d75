# Two apps with one replica on each worker. They keep their state and their events in the sample's Redis.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: actors}
spec:
  type: state.redis
  version: v1
  metadata:
    - {name: redisHost, value: "redis-master:6379"}
    - name: redisPassword
      secretKeyRef: {name: redis, key: redis-password}
    - {name: actorStateStore, value: "true"}
scopes: [counters]
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: events}
spec:
  type: pubsub.redis
  version: v1
  metadata:
    - {name: redisHost, value: "redis-master:6379"}
    - name: redisPassword
      secretKeyRef: {name: redis, key: redis-password}
scopes: [shop]
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: orders}
spec: {pubsubname: events, topic: orders, routes: {default: /event}}
scopes: [shop]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: counters}
spec:
  replicas: 2
  strategy: {rollingUpdate: {maxSurge: 2}}
  selector: {matchLabels: {app: counters}}
  template:
    metadata:
      labels: {app: counters}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: counters
        dapr.io/app-port: "3000"
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: NotIn, values: [kubeone]}]}]
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: counters}}, matchLabelKeys: [pod-template-hash]}
      containers:
        - name: probe
          image: localhost/probe:1
          args: [counters, ":3000"]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  replicas: 2
  strategy: {rollingUpdate: {maxSurge: 2}}
  selector: {matchLabels: {app: shop}}
  template:
    metadata:
      labels: {app: shop}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: shop
        dapr.io/app-port: "3000"
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: NotIn, values: [kubeone]}]}]
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: shop}}, matchLabelKeys: [pod-template-hash]}
      containers:
        - name: probe
          image: localhost/probe:1
          args: [shop, "localhost:3000", "http://traffic"]
