#!/bin/sh
# Does what the entry point of the official image of PostgreSQL does, as far as a backup can tell.
set -e
case $1 in -*) set -- postgres "$@" ;; esac
[ "$1" = postgres ] || exec "$@"
[ -z "$POSTGRES_USER_FILE" ] || POSTGRES_USER=$(cat "$POSTGRES_USER_FILE")
[ -z "$POSTGRES_PASSWORD_FILE" ] || POSTGRES_PASSWORD=$(cat "$POSTGRES_PASSWORD_FILE")
export POSTGRES_USER="${POSTGRES_USER:-postgres}" POSTGRES_PASSWORD
unset POSTGRES_USER_FILE POSTGRES_PASSWORD_FILE
mkdir -p "$PGDATA"
chmod 700 "$PGDATA"
if [ "$(id -u)" = 0 ]; then
  chown -R postgres "$PGDATA"
  exec /usr/bin/setpriv --reuid postgres --regid postgres --clear-groups "$0" "$@"
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  echo "${POSTGRES_PASSWORD:?is not set}" > /tmp/password
  initdb --username "$POSTGRES_USER" --pwfile /tmp/password --no-locale --no-sync $POSTGRES_INITDB_ARGS
  echo "listen_addresses = '*'" >> "$PGDATA/postgresql.conf"
  # the only line that it adds, so replication is allowed from the loopback alone
  echo "host all all all scram-sha-256" >> "$PGDATA/pg_hba.conf"
  pg_ctl -o "-c listen_addresses=''" -w start
  PGPASSWORD=$POSTGRES_PASSWORD psql -U "$POSTGRES_USER" -c "create table rows (id int primary key)" postgres
  [ "${POSTGRES_DB:-postgres}" = postgres ] ||
    PGPASSWORD=$POSTGRES_PASSWORD psql -U "$POSTGRES_USER" -c "create database $POSTGRES_DB" postgres
  pg_ctl -m fast -w stop
fi
exec "$@"
