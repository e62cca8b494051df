# An application as its developer runs it with `docker compose up`. `programs:1` has PostgreSQL and nginx.
name: notes
services:
  web:
    image: programs:1
    command: [nginx, -e, stderr, -c, /etc/nginx.conf]
    ports: ["${WEB_PORT}:80"]
    volumes: [./nginx.conf:/etc/nginx.conf:ro]
    depends_on: [app]
    restart: unless-stopped
    stop_signal: SIGQUIT # as in the official image: nginx then finishes its requests
    deploy: {replicas: 2}
  app:
    build: ./app
    init: true
    mem_limit: 128m
    secrets: [password]
    depends_on:
      migrate: {condition: service_completed_successfully}
    restart: unless-stopped
  migrate:
    build: ./app
    command: sh -c 'PGPASSWORD=$$(cat /run/secrets/password) psql -h db -U app -v ON_ERROR_STOP=1 -f /migration.sql postgres'
    secrets: [password]
    depends_on:
      db: {condition: service_healthy}
    restart: "no"
  db:
    image: programs:1
    command: /initdb/start.sh
    user: app
    volumes: [./data:/data, ./initdb:/initdb:ro]
    secrets: [password]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 30s, start_period: 5m, start_interval: 300ms}
    restart: unless-stopped
secrets:
  password: {file: ./password.txt}
