if [ ! -d /data/pg ]; then
  initdb -D /data/new -X /wal/log -U app --no-locale -A trust -N || exit
  echo "create table rows (id serial primary key, at date)" | postgres --single -D /data/new postgres || exit
  busybox mv /data/new /data/pg
fi
# With a checkpoint after each row, data and log of two moments do not fit together.
while :; do echo "insert into rows (at) values (now()); checkpoint;"; sleep 0.2; done |
  while :; do psql -h 127.0.0.1 -U app -q postgres; sleep 1; done 2>&- &
exec postgres -D /data/pg -k '' -c shared_buffers=8MB -c fsync=off -c log_checkpoints=off
