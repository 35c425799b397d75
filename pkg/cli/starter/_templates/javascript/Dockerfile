# The image of all apps. It has no command, because each app runs the one in dapr.yaml.
FROM docker.io/library/node:26-slim
WORKDIR /app
COPY package.json package-lock.json ./
RUN npm ci --omit=dev --no-audit --no-fund --ignore-scripts && npm cache clean --force
COPY --chown=65532:0 . .
# OpenShift assigns another user, which is in the group 0. So that group must be able to read the code.
RUN find . ! -type l ! -perm -g=r -exec chmod g=u {} +
ENV HOME=/tmp
USER 65532:0
