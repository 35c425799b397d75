version: 1
name: shop
isolated: true                # on this machine, the project has its own data
dashboard: true
common:
  configFilePath: config.yaml
  resourcesPaths: [resources]
  enableAppHealthCheck: true  # each app must respond to GET /healthz, or it gets no calls and is not deployed
  appHealthProbeTimeout: 3000 # milliseconds
steps:                        # run on this machine before the apps
- name: install
  command: [npm, install, --omit-lockfile-registry-resolved, --no-audit, --no-fund, --ignore-scripts]
  watch: [package.json, package-lock.json]
apps:
- appID: billing
  appDirPath: .
  appPort: 0                  # a free port, which the app reads from APP_PORT
  command: [node, billing.js]
  watch: [.]
  watchIgnore: [tests, "*.md"]
- appID: orders
  appDirPath: .
  appPort: 0
  command: [node, orders.js]
  watch: [.]
  watchIgnore: [tests, "*.md"]
