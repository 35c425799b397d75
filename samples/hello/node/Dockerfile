FROM docker.io/library/node:26-slim
WORKDIR /app
COPY package.json package-lock.json ./
RUN npm ci --omit=dev
COPY app.js ./
USER 65532
CMD ["node", "app.js"]
