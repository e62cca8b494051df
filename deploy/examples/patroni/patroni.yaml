scope: db
restapi:
  listen: 0.0.0.0:8008
etcd3:
  # The service's address stays, while those of its members change with each task.
  host: etcd:2379
  use_proxies: true

# Read when the database is created. Change it later with `patronictl edit-config`.
bootstrap:
  dcs:
    # A primary that is lost is replaced after `ttl` seconds, which must be at least loop_wait + 2 × retry_timeout.
    ttl: 20
    loop_wait: 2
    retry_timeout: 8
    # A commit is confirmed when a second member has it, and only that one can become the primary.
    synchronous_mode: true
    synchronous_mode_strict: true
    postgresql:
      use_pg_rewind: true
      parameters:
        # A member that stays away does not fill the disks of the others. It needs `patronictl reinit` then.
        max_slot_wal_keep_size: 4GB
  initdb: [data-checksums, {encoding: UTF8}]

postgresql:
  listen: 0.0.0.0:5432
  data_dir: /data/postgresql
  pgpass: /tmp/pgpass
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator}
  parameters:
    unix_socket_directories: /tmp
  pg_hba:
    - local all all trust
    - host all all all scram-sha-256
    - host replication replicator all scram-sha-256
