# The run file of checkout.service. See docs/guide/servers.md.
version: 1
name: checkout
common:
  appLogDestination: console    # the journal
  daprdLogDestination: console
apps:
- appID: prices
  appDirPath: ../prices
  appPort: 0
  command: [./prices]
  restart: always
- appID: payment
  appDirPath: ../payment
  appPort: 0
  resourcesPaths: [~/.dapr/components, ../systemd/resources]
  command: [python3, app.py]
  restart: always
- appID: shop
  appDirPath: ../shop
  daprHTTPPort: 3500
  resourcesPaths: [resources]
  configFilePath: config.yaml
  command: [node, app.mjs]
  restart: always
