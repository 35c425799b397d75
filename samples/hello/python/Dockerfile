FROM docker.io/library/python:3.15-slim
WORKDIR /app
COPY app.py ./
USER 65532
CMD ["python3", "-u", "app.py"]
