FROM node:24-slim
WORKDIR /app
COPY package.json package-lock.json ./
RUN npm ci
COPY server.mjs ./
USER node
EXPOSE 8000
CMD ["node", "server.mjs"]
