# The image of all apps. It has no command, because each app runs the one in dapr.yaml.
FROM node:22-slim
WORKDIR /app
COPY package.json package-lock.json ./
RUN npm ci --omit=dev --no-audit --no-fund --ignore-scripts && npm cache clean --force
COPY --chown=65532 . .
# The user is a number, because Kubernetes cannot check that a name is not root.
USER 65532:65532
