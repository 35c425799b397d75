version: 1
name: hello
apps:
- appID: nodeapp
  appDirPath: node
  appPort: 3000
  command: [node, app.js]
- appID: pythonapp
  appDirPath: python
  command: [python3, -u, app.py]
