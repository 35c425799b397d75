version: 1
name: shop
isolated: true                # on this machine, the project has its own data
dashboard: true
common:
  configFilePath: config.yaml
  resourcesPaths: [resources]
apps:
- appID: billing
  appDirPath: billing
  appPort: 0                  # a free port, which the app reads from APP_PORT
  command: [go, run, .]
  watch: [., ../internal]
- appID: orders
  appDirPath: orders
  appPort: 0
  command: [go, run, .]
  watch: [., ../internal]
