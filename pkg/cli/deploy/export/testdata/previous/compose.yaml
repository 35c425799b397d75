# Written by "dapr deploy --export". Put your own changes into compose.override.yaml, so that the next export can replace this file.
# An app and its sidecar share the network of a third container, as in a pod. So the app may listen on 127.0.0.1, and either can restart.
name: shop
services:
  billing:
    depends_on:
      billing-dapr:
        condition: service_healthy
    environment:
      APP_ID: billing
      DAPR_GRPC_PORT: "50001"
      DAPR_HTTP_PORT: "3500"
    image: example.com/billing:1
    init: true
    network_mode: service:billing-network
    restart: unless-stopped
  billing-dapr:
    command:
    - /daprd
    - --resources-path=/resources
    - --config=/resources/configuration-shop.yaml
    - --placement-host-address=shop-placement:50005
    - --scheduler-host-address=shop-scheduler:50006
    - --app-id=billing
    depends_on:
      shop-placement:
        condition: service_started
      shop-postgres:
        condition: service_healthy
      shop-scheduler:
        condition: service_started
    environment:
      PROJECT_POSTGRES: ${POSTGRES_PASSWORD:?write it into .env}
      PROJECT_REDIS: ${REDIS_PASSWORD:?write it into .env}
    healthcheck:
      interval: 3s
      start_period: 1m
      test:
      - CMD
      - /daprd
      - --wait
      timeout: 5s
    image: ${DAPR_IMAGE:-ghcr.io/hyperdapr/dapr:edge}
    network_mode: service:billing-network
    restart: unless-stopped
    volumes:
    - ./resources:/resources:ro
  billing-network:
    entrypoint:
    - sleep
    - infinity
    healthcheck:
      interval: 3s
      start_period: 1m
      test:
      - CMD
      - wget
      - -q
      - -O
      - /dev/null
      - http://127.0.0.1:3500/v1.0/healthz
      timeout: 5s
    image: redis:7-alpine
    init: true
    ports:
    - 127.0.0.1:3500:3500
    restart: unless-stopped
  orders:
    depends_on:
      orders-dapr:
        condition: service_healthy
    environment:
      APP_HOST: 0.0.0.0
      APP_ID: orders
      APP_PORT: "8080"
      DAPR_GRPC_PORT: "50001"
      DAPR_HTTP_PORT: "3500"
    image: example.com/orders:1
    init: true
    network_mode: service:orders-network
    restart: unless-stopped
  orders-dapr:
    command:
    - /daprd
    - --resources-path=/resources
    - --config=/resources/configuration-shop.yaml
    - --placement-host-address=shop-placement:50005
    - --scheduler-host-address=shop-scheduler:50006
    - --app-id=orders
    - --app-port=8080
    depends_on:
      shop-placement:
        condition: service_started
      shop-postgres:
        condition: service_healthy
      shop-scheduler:
        condition: service_started
    environment:
      PROJECT_POSTGRES: ${POSTGRES_PASSWORD:?write it into .env}
      PROJECT_REDIS: ${REDIS_PASSWORD:?write it into .env}
    healthcheck:
      interval: 3s
      start_period: 1m
      test:
      - CMD
      - /daprd
      - --wait
      timeout: 5s
    image: ${DAPR_IMAGE:-ghcr.io/hyperdapr/dapr:edge}
    network_mode: service:orders-network
    restart: unless-stopped
    volumes:
    - ./resources:/resources:ro
  orders-network:
    entrypoint:
    - sleep
    - infinity
    healthcheck:
      interval: 3s
      start_period: 1m
      test:
      - CMD
      - wget
      - -q
      - -O
      - /dev/null
      - http://127.0.0.1:3500/v1.0/healthz
      timeout: 5s
    image: redis:7-alpine
    init: true
    ports:
    - 127.0.0.1:3501:3500
    - 127.0.0.1:8081:8080
    restart: unless-stopped
  shop-placement:
    command:
    - /placement
    image: ${DAPR_IMAGE:-ghcr.io/hyperdapr/dapr:edge}
    restart: unless-stopped
  shop-postgres:
    environment:
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?write it into .env}
    healthcheck:
      interval: 3s
      start_period: 1m
      test:
      - CMD
      - pg_isready
      - -h
      - 127.0.0.1
      - -U
      - postgres
      timeout: 5s
    image: postgres:17-alpine
    restart: unless-stopped
    volumes:
    - shop-postgres:/var/lib/postgresql/data
  shop-scheduler:
    command:
    - /scheduler
    - --etcd-data-dir=/var/lock/dapr/scheduler
    - --override-broadcast-host-port=shop-scheduler:50006
    image: ${DAPR_IMAGE:-ghcr.io/hyperdapr/dapr:edge}
    restart: unless-stopped
    volumes:
    - shop-scheduler:/var/lock
volumes:
  shop-postgres: {}
  shop-scheduler: {}
