# The image of all apps. It has no command, because each app runs the one in dapr.yaml.
FROM docker.io/library/golang:1.27
RUN useradd --uid 65532 --gid 0 --home-dir /app --create-home dapr && chmod -R g=u /app
ENV HOME=/app
# OpenShift assigns another user, which is in the group 0. So that group gets the permissions of the files' owner.
USER 65532:0
WORKDIR /app
COPY --chown=65532:0 go.mod go.sum ./
RUN umask 002 && go mod download
COPY --chown=65532:0 . .
# This fills Go's cache, so "go run" only links.
RUN go build ./... && chmod -R g=u .
