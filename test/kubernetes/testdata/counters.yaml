# Two hosts of actors and workflows, which keep their state and their events in the sample's Redis.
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
scopes: [counters]
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: orders}
spec: {pubsubname: events, topic: orders, routes: {default: /orders}, deadLetterTopic: failed}
scopes: [counters]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: counters}
spec:
  replicas: 2
  selector: {matchLabels: {app: counters}}
  template:
    metadata:
      labels: {app: counters}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: counters
        dapr.io/app-port: "3000"
    spec:
      terminationGracePeriodSeconds: 10
      containers:
        - name: probe
          image: localhost/probe:1
          args: [counters, "localhost:3000"]
---
# Adds to the counters without a pause, and checks that none loses an increment.
apiVersion: apps/v1
kind: Deployment
metadata: {name: load}
spec:
  replicas: 1
  selector: {matchLabels: {app: load}}
  template:
    metadata:
      labels: {app: load}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: load
    spec:
      terminationGracePeriodSeconds: 2
      containers:
        - name: probe
          image: localhost/probe:1
          args: [count]
