#!/bin/sh -e
if [ ! -d /data/pg ]; then
  initdb -D /data/pg -U app --no-locale --no-sync -A password --pwfile /run/secrets/password
  echo "host all all all password" >> /data/pg/pg_hba.conf
  postgres --single -D /data/pg postgres < /initdb/schema.sql
fi
exec postgres -D /data/pg -h '*' -k '' -c shared_buffers=8MB
