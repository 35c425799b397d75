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
    SPRING_MAIN_BANNERMODE: "off"
    SPRING_MVC_PROBLEMDETAILS_ENABLED: "true"
    LOGGING_LEVEL_ROOT: warn
    LOGGING_LEVEL_SHOP: info
steps:                        # run on this machine before the apps, so that they do not download the same files at once
- name: install
  command: [mvn, --batch-mode, --quiet, "spring-boot:run", -Dspring-boot.run.skip, --projects, "billing,orders"]
  watch: [pom.xml, billing/pom.xml, orders/pom.xml]
apps:
- appID: billing
  appDirPath: billing
  appPort: 0                  # a free port, which Spring Boot gets too
  command: [mvn, --batch-mode, --quiet, "spring-boot:run"]
  watch: [.]
- appID: orders
  appDirPath: orders
  appPort: 0
  command: [mvn, --batch-mode, --quiet, "spring-boot:run"]
  watch: [.]
