# The image of all apps. It has no command, because each app runs the one in dapr.yaml.
FROM docker.io/library/maven:3.10-eclipse-temurin-25
RUN useradd --uid 65532 --gid 0 --home-dir /app --create-home dapr && chmod -R g=u /app
ENV HOME=/app
# OpenShift assigns another user, which is in the group 0. So that group gets the permissions of the files' owner.
USER 65532:0
WORKDIR /app
COPY --chown=65532:0 . .
# This downloads and compiles all that the apps need, so they start without a network. Java does not read HOME.
# Maven copies the resources again at each start, which fails if another user owns the earlier copies.
RUN mkdir -p .mvn && echo -Dmaven.repo.local=/app/.m2/repository >>.mvn/maven.config \
  && mvn --batch-mode --quiet spring-boot:run -Dspring-boot.run.skip --projects '!tests' \
  && find . -path '*/target/classes/*' -type f ! -name '*.class' -exec rm {} + \
  && echo --offline >>.mvn/maven.config && chmod -R g=u .
