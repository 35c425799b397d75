version: 1
apps:
- appID: patterns
  appDirPath: .
  configFilePath: config.yaml
  command: [python3, -u, app.py]
