version: 1
name: shop
isolated: true                # on this machine, the project has its own data
dashboard: true
common:
  configFilePath: config.yaml
  resourcesPaths: [resources]
  enableAppHealthCheck: true  # each app must respond to GET /healthz, or it gets no calls and is not deployed
  appHealthProbeTimeout: 3000 # milliseconds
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
