# Keeps data in every way that a compose file can. The tests copy this folder to where all nodes see it, and set BOUND.
name: shop
x-stop: &stop {init: true, stop_grace_period: 1s}

services:
  # its data and its log are on two volumes
  db:
    image: programs:1
    command: [sh, /db.sh]
    user: app
    volumes: ["data:/data", "wal:/wal"]
    configs: [{source: db, target: /db.sh}]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 5s, start_period: 3m, start_interval: 500ms}
    <<: *stop
  # writes each number to one place after the other
  app:
    image: registry.invalid/app:1
    command:
      - sh
      - -c
      - |
        n=$$(cat /uploads/n || echo 0); echo "at start $$(cat /uploads/n /files/n /bound/n /anonymous/n | busybox xargs)" > /tmp/start
        while n=$$((n + 1)); do
          for place in uploads files bound anonymous cache memory; do echo $$n > /$$place/new; busybox mv /$$place/new /$$place/n; done
          sleep 0.2
        done
    volumes: ["uploads:/uploads", "./files:/files", "./settings:/settings:ro", "bound:/bound", /anonymous, "cache:/cache"]
    tmpfs: [/memory]
    deploy: {placement: {constraints: [node.hostname==node1]}}
    <<: *stop
  proxy:
    image: ${PROXY:-programs:1}
    command: [sleep, "9999"]
    volumes: ["uploads:/www:ro"]
    labels: {creel.backup: "false"}
    <<: *stop

volumes:
  data:
  wal:
  uploads:
  bound: {driver_opts: {type: none, o: bind, device: "${BOUND}"}}
  cache: {labels: {creel.backup: "false"}}
configs:
  db: {file: db.sh}
