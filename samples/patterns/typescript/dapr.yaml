version: 1
apps:
- appID: patterns
  appDirPath: .
  configFilePath: config.yaml
  command: [node, dist/app.js]
