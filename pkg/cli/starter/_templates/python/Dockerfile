# The image of all apps. It has no command, because each app runs the one in dapr.yaml.
FROM docker.io/library/python:3.15-slim
WORKDIR /app
COPY requirements.txt install.py ./
RUN PIP_NO_CACHE_DIR=1 python3 install.py
COPY --chown=65532:0 . .
# OpenShift assigns another user, which is in the group 0. So that group must be able to read the code.
RUN find . ! -type l ! -perm -g=r -exec chmod g=u {} +
ENV HOME=/tmp
USER 65532:0
