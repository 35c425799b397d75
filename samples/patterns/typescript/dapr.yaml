version: 1
apps:
- appID: patterns
  appDirPath: .
  command: [node, dist/app.js]
