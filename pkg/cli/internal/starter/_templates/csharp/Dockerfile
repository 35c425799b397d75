# The image of all apps. It has no command, because each app runs the one in dapr.yaml.
FROM mcr.microsoft.com/dotnet/sdk:10.0
RUN useradd --uid 65532 --user-group --home-dir /app --create-home app
# The user is a number, because Kubernetes cannot check that a name is not root.
USER 65532
WORKDIR /app
COPY --chown=65532 . .
# This downloads and compiles all that the apps need, so they start without a network.
RUN dotnet build
