version: 1
name: shop
isolated: true                # on this machine, the project has its own data
dashboard: true
common:
  configFilePath: config.yaml
  resourcesPaths: [resources]
  enableAppHealthCheck: true  # each app must respond to GET /healthz, or it gets no calls and is not deployed
  appHealthProbeTimeout: 3000 # milliseconds
  env:
    Logging__LogLevel__Default: Warning
    Logging__LogLevel__Shop: Information
apps:
- appID: billing
  appDirPath: Billing
  appPort: 0                  # a free port, which ASP.NET Core gets too
  command: [dotnet, run]
  watch: [., ../Access.cs]
- appID: orders
  appDirPath: Orders
  appPort: 0
  command: [dotnet, run]
  watch: [., ../Access.cs]
