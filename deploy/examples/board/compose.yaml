services:
  web:
    build:
      context: .
      args:
        VITE_RELEASE: "1"
    restart: unless-stopped
    environment:
      REDIS_URL: redis://redis
    secrets: [moderator_token]
    depends_on: [redis]
    labels:
      creel.http.hosts: ${HOST:-board.internal}

  redis:
    image: redis:7
    command: redis-server --appendonly yes --appendfsync always
    restart: unless-stopped
    volumes:
      - cards:/data

volumes:
  cards:

secrets:
  moderator_token:
    environment: MODERATOR_TOKEN
