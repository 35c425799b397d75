version: 1
dashboard: true
common:
  configFilePath: config.yaml
  env:
    SERVER_ADDRESS: 127.0.0.1
    SPRING_MAIN_BANNERMODE: "off"
    SPRING_MVC_PROBLEMDETAILS_ENABLED: "true"
    LOGGING_LEVEL_ROOT: warn
    LOGGING_LEVEL_SHOP: info
apps:
- appID: install              # runs before the apps, so that they do not download the same files at once
  appDirPath: .
  command: [mvn, --batch-mode, --quiet, "spring-boot:run", -Dspring-boot.run.skip, --projects, "billing,orders"]
- appID: billing
  appDirPath: billing
  appPort: 0                  # a free port, which Spring Boot gets too
  command: [mvn, --batch-mode, --quiet, "spring-boot:run"]
  dependsOn: {install: completed}
  watch: [.]
- appID: orders
  appDirPath: orders
  appPort: 0
  command: [mvn, --batch-mode, --quiet, "spring-boot:run"]
  dependsOn: {install: completed}
  watch: [.]
