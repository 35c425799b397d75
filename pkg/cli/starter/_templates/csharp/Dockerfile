# The image of all apps. It has no command, because each app runs the one in dapr.yaml.
FROM mcr.microsoft.com/dotnet/sdk:10.0
RUN useradd --uid 65532 --gid 0 --home-dir /app --create-home dapr && chmod -R g=u /app
ENV HOME=/app
# OpenShift assigns another user, which is in the group 0. So that group gets the permissions of the files' owner.
USER 65532:0
WORKDIR /app
COPY --chown=65532:0 . .
# This downloads and compiles all that the apps need, so they start without a network.
RUN dotnet build && chmod -R g=u .
