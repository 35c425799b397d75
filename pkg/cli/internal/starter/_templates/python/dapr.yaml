version: 1
dashboard: true
common:
  configFilePath: config.yaml
apps:
- appID: install              # runs before the apps, and ends
  appDirPath: .
  command: [python3, install.py]
- appID: billing
  appDirPath: .
  appPort: 0                  # a free port, which the app reads from APP_PORT
  command: [.venv/bin/python, -u, billing.py]
  dependsOn: {install: completed}
  watch: [.]
  watchIgnore: [tests]
- appID: orders
  appDirPath: .
  appPort: 0
  command: [.venv/bin/python, -u, orders.py]
  dependsOn: {install: completed}
  watch: [.]
  watchIgnore: [tests]
