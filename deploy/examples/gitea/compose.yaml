services:
  gitea:
    image: &image gitea/gitea:1.25.4
    restart: always
    environment:
      GITEA____APP_NAME: Our code
      GITEA__server__ROOT_URL: https://${HOST:-gitea.internal}/
      GITEA__server__SSH_DOMAIN: ${HOST:-gitea.internal}
      GITEA__server__SSH_PORT: ${SSH_PORT:-2222}
      GITEA__database__DB_TYPE: sqlite3
      GITEA__security__INSTALL_LOCK: "true"
      GITEA__service__DISABLE_REGISTRATION: "true"
      GITEA__session__PROVIDER: db
      GITEA__metrics__ENABLED: "true"
      GITEA__metrics__TOKEN__FILE: /run/secrets/metrics_token
    secrets: [metrics_token]
    ports:
      - ${SSH_PORT:-2222}:22
    volumes:
      - data:/data
    healthcheck:
      test: curl -fsS http://localhost:3000/api/healthz
      interval: 60s
    labels:
      creel.http.hosts: ${HOST:-gitea.internal}
      creel.http.port: "3000"
      # Debian 12's git fails large pushes over HTTP/2.
      creel.http.http2: "false"

  backup:
    image: *image
    restart: always
    entrypoint: [sh, /backup.sh]
    depends_on: [gitea]
    volumes:
      - ./backup.sh:/backup.sh:ro
      - data:/data
      - dumps:/dumps

volumes:
  data:
  dumps:

secrets:
  metrics_token:
    environment: METRICS_TOKEN
