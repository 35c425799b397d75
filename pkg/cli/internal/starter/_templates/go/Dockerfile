# The image of all apps. It has no command, because each app runs the one in dapr.yaml.
FROM golang:1.26
RUN useradd --uid 65532 --user-group --home-dir /app --create-home app
# The user is a number, because Kubernetes cannot check that a name is not root.
USER 65532
WORKDIR /app
COPY --chown=65532 go.mod go.sum ./
RUN go mod download
COPY --chown=65532 . .
# This fills Go's cache, so "go run" only links.
RUN go build ./...
