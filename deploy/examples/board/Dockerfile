FROM node:24-slim AS dependencies
WORKDIR /app
COPY package.json package-lock.json ./
RUN npm ci --omit=dev

FROM dependencies AS build
RUN npm ci
COPY index.html ./
COPY src src
ARG VITE_RELEASE
RUN npm run build

FROM dependencies
COPY server.mjs ./
COPY --from=build /app/dist dist
USER node
EXPOSE 3000
CMD ["node", "server.mjs"]
