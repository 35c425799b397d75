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
  command: [python3, install.py]
  watch: [requirements.txt]
apps:
- appID: billing
  appDirPath: .
  appPort: 0                  # a free port, which the app reads from APP_PORT
  command: [.venv/bin/python, -u, billing.py]
  watch: [.]
  watchIgnore: [tests, "*.md"]
- appID: orders
  appDirPath: .
  appPort: 0
  command: [.venv/bin/python, -u, orders.py]
  watch: [.]
  watchIgnore: [tests, "*.md"]
