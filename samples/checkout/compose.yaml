# The checkout sample on PostgreSQL and Redis, with two replicas of shop and payment. See docs/guide/servers.md.
#
# An app and its sidecar reach each other by name. With "network_mode: service:APP", a sidecar would lose its network
# whenever the app's container restarts.
name: checkout

x-runtime: &runtime
  image: ${DAPR_IMAGE:-ghcr.io/hyperdapr/dapr:edge}
  restart: unless-stopped

x-token: &token
  DAPR_API_TOKEN: ${DAPR_API_TOKEN:?write it into .env}

x-sidecar: &sidecar
  <<: *runtime
  entrypoint: /daprd --resources-path /resources --placement-host-address placement:50005 --scheduler-host-address scheduler:50006
  environment:
    <<: *token
    DATABASE: host=postgres user=postgres password=${POSTGRES_PASSWORD:?write it into .env}
  volumes: [./compose/resources:/resources:ro]
  healthcheck: {test: [CMD, /daprd, --wait], interval: 10s, timeout: 5s, start_period: 1m}
  depends_on:
    postgres: {condition: service_healthy}
    redis: {condition: service_healthy}
    placement: {condition: service_started}
    scheduler: {condition: service_started}

x-shop-sidecar: &shop-sidecar
  <<: *sidecar
  command: --app-id shop --resources-path /subscriptions --config /config.yaml --config /no-tracing.yaml
  volumes:
  - ./compose/resources:/resources:ro
  - ./compose/no-tracing.yaml:/no-tracing.yaml:ro
  - ./shop/config.yaml:/config.yaml:ro
  - ./shop/resources/subscription.yaml:/subscriptions/subscription.yaml:ro

# Your own apps would have images of their own.
x-app: &app
  restart: unless-stopped
  init: true
  working_dir: /app
  volumes: [.:/app:ro]

x-listener: &listener
  LISTEN_ADDRESS: 0.0.0.0
  APP_PORT: "8080"

services:
  shop-1: &shop
    <<: *app
    image: node:26-alpine
    command: node shop/app.mjs
    environment: {<<: *token, DAPR_HTTP_ENDPOINT: "http://shop-1-dapr:3500", DAPR_GRPC_ENDPOINT: "shop-1-dapr:50001"}
    depends_on: {shop-1-dapr: {condition: service_healthy}}
  shop-1-dapr:
    <<: *shop-sidecar
    ports: ["127.0.0.1:3500:3500"]

  shop-2:
    <<: *shop
    environment: {<<: *token, DAPR_HTTP_ENDPOINT: "http://shop-2-dapr:3500", DAPR_GRPC_ENDPOINT: "shop-2-dapr:50001"}
    depends_on: {shop-2-dapr: {condition: service_healthy}}
  shop-2-dapr:
    <<: *shop-sidecar
    ports: ["127.0.0.1:3501:3500"]

  payment-1: &payment
    <<: *app
    image: python:3.15-alpine
    command: python3 -u payment/app.py
    environment: {<<: [*token, *listener], DAPR_HTTP_ENDPOINT: "http://payment-1-dapr:3500"}
  payment-1-dapr:
    <<: *sidecar
    command: --app-id payment --app-channel-address payment-1 --app-port 8080
    ports: ["127.0.0.1:3502:3500"]

  payment-2:
    <<: *payment
    environment: {<<: [*token, *listener], DAPR_HTTP_ENDPOINT: "http://payment-2-dapr:3500"}
  payment-2-dapr:
    <<: *sidecar
    command: --app-id payment --app-channel-address payment-2 --app-port 8080
    ports: ["127.0.0.1:3503:3500"]

  prices:
    <<: *app
    image: golang:1.27-alpine
    command: go run prices/main.go
    environment: *listener
  prices-dapr:
    <<: *sidecar
    command: --app-id prices --app-channel-address prices --app-port 8080
    ports: ["127.0.0.1:3504:3500"]

  placement:
    <<: *runtime
    command: /placement
  scheduler:
    <<: *runtime
    command: /scheduler --etcd-data-dir /var/lock/dapr/scheduler --override-broadcast-host-port scheduler:50006
    volumes: [jobs:/var/lock]

  postgres:
    image: postgres:17-alpine
    restart: unless-stopped
    environment:
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD}
    volumes: [state:/var/lib/postgresql/data]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres], interval: 5s, start_period: 1m}
  redis:
    image: redis:7-alpine
    restart: unless-stopped
    # With its default settings, a killed Redis loses acknowledged events.
    command: redis-server --dir /data --appendonly yes --appendfsync always --protected-mode no
    volumes: [events:/data]
    healthcheck: {test: [CMD, redis-cli, -e, ping], interval: 5s, start_period: 1m}

volumes:
  state:
  events:
  jobs:
