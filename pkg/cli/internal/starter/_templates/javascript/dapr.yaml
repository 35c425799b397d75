version: 1
dashboard: true
common:
  configFilePath: config.yaml
apps:
- appID: install              # runs before the apps, and ends
  appDirPath: .
  command: [npm, install, --no-save, --no-audit, --no-fund, --ignore-scripts]
- appID: billing
  appDirPath: .
  appPort: 0                  # a free port, which the app reads from APP_PORT
  command: [node, billing.js]
  dependsOn: {install: completed}
  watch: [.]
  watchIgnore: [tests]
- appID: orders
  appDirPath: .
  appPort: 0
  command: [node, orders.js]
  dependsOn: {install: completed}
  watch: [.]
  watchIgnore: [tests]
