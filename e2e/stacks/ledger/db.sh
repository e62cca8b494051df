# Every process of the server holds the lock, so a second server on this volume cannot get it.
exec 9>>/data/lock
flock -n 9 || date >> /data/twice
if [ ! -d /data/pg ]; then
  rm -rf /data/new
  initdb -D /data/new -U app --no-locale -A trust || exit
  echo "host all all all trust" >> /data/new/pg_hba.conf
  echo "create table rows (id int primary key)" | postgres --single -D /data/new postgres || exit
  busybox mv /data/new /data/pg
  busybox sync
fi
postgres -D /data/pg -h '*' -k '' -c shared_buffers=8MB &
server=$!
# It takes its time to stop, as under load.
trap 'sleep 1; kill -INT $server' TERM
while kill -0 $server 2>/dev/null; do wait $server; done
