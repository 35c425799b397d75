version: 1
name: shop
isolated: true                # on this machine, the project has its own data
dashboard: true
common:
  configFilePath: config.yaml
  resourcesPaths: [resources]
  env:
    Logging__LogLevel__Default: Warning
    Logging__LogLevel__Shop: Information
apps:
- appID: billing
  appDirPath: Billing
  appPort: 0                  # a free port, which ASP.NET Core gets too
  command: [dotnet, run]
  watch: [.]
- appID: orders
  appDirPath: Orders
  appPort: 0
  command: [dotnet, run]
  watch: [.]
