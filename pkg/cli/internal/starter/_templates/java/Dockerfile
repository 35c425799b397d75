# The image of all apps. It has no command, because each app runs the one in dapr.yaml.
FROM maven:3.9-eclipse-temurin-17
RUN useradd --uid 65532 --user-group --home-dir /app --create-home app
# The user is a number, because Kubernetes cannot check that a name is not root.
USER 65532
WORKDIR /app
COPY --chown=65532 . .
# This downloads and compiles all that the apps need, so they start without a network.
RUN mvn --batch-mode --quiet spring-boot:run -Dspring-boot.run.skip --projects '!tests'
RUN mkdir -p .mvn && echo --offline >>.mvn/maven.config
