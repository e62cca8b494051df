services:
  nginx:
    image: nginx:stable
    restart: unless-stopped
    volumes:
      - ./nginx.conf:/etc/nginx/conf.d/default.conf:ro
    depends_on: [api]
    labels:
      creel.http.hosts: ${HOST:-guestbook.internal}

  api:
    build: .
    restart: unless-stopped
    ports: ["127.0.0.1:${API_PORT:-8000}:8000"]
    environment:
      RELEASE: "1"
      REDIS_URL: redis://redis
    secrets: [moderator_token]
    depends_on: [redis]

  redis:
    image: redis:7
    command: redis-server --appendonly yes --appendfsync always
    restart: unless-stopped
    volumes:
      - entries:/data

volumes:
  entries:

secrets:
  moderator_token:
    environment: MODERATOR_TOKEN
