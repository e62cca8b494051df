# PostgreSQL behind nginx and a small application. The tests build `ledger:1` and write `version`.
x-deploy: &deploy
  restart_policy: {delay: 500ms}
  # Tasks are killed on purpose, which is no reason to pause an update.
  update_config: {failure_action: continue, monitor: 500ms}

services:
  db:
    image: programs:1
    command: [sh, /db.sh]
    user: app
    volumes: ["data:/data"]
    configs: [{source: db, target: /db.sh}]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 2s, start_period: 2m, start_interval: 300ms, retries: 10}
    deploy: *deploy
  app:
    image: ledger:1
    command: [busybox, httpd, -f, -p, "8000", -h, /www]
    init: true
    configs: [{source: version, target: /version}]
    secrets: [token]
    deploy: {<<: *deploy, replicas: 2}
  web:
    image: programs:1
    command: [nginx, -e, stderr, -c, /nginx.conf]
    configs: [{source: nginx, target: /nginx.conf}]
    ports: ["8080:80"]
    deploy: {<<: *deploy, replicas: 2}

volumes:
  data:
configs:
  db: {file: db.sh}
  nginx: {file: nginx.conf}
  version: {file: version}
secrets:
  token: {content: first}
