FROM docker.io/library/python:3.13-slim
WORKDIR /app
COPY app.py ./
USER 65532
CMD ["python3", "-u", "app.py"]
