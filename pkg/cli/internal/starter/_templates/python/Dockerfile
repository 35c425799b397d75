# The image of all apps. It has no command, because each app runs the one in dapr.yaml.
FROM python:3.13-slim
WORKDIR /app
COPY requirements.txt install.py ./
RUN PIP_NO_CACHE_DIR=1 python3 install.py
COPY --chown=65532 . .
# The user is a number, because Kubernetes cannot check that a name is not root.
USER 65532:65532
