version: 1
apps:
- appID: patterns
  appDirPath: .
  command: [python3, -u, app.py]
