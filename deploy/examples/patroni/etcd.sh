set -eu
name=$(hostname)
peer=http://$name:2380
client=http://$name:2379
state=new

# A member that has lost its volume must not vote as if it had its data: it leaves, and joins again.
if [ ! -d /data/etcd/member ] && members=$(etcdctl --endpoints http://etcd:2379 member list 2>/dev/null); then
  state=existing
  former=$(echo "$members" | grep -F "$client" | cut -d, -f1)
  [ -z "$former" ] || etcdctl --endpoints http://etcd:2379 member remove "$former"
  if [ -n "$former" ] || ! echo "$members" | grep -qF "$peer"; then
    etcdctl --endpoints http://etcd:2379 member add "$name" --peer-urls "$peer"
  fi
fi

# While etcd shuts down, it answers with errors on which Patroni restarts the primary. After a closed connection Patroni asks
# another member. So this one hands over its leadership, and is killed. It has written to disk all that it confirmed.
stop() {
  status=$(etcdctl endpoint status --cluster --command-timeout 2s 2>/dev/null) || true
  if echo "$status" | grep -F "$client," | cut -d, -f5 | grep -q true; then
    etcdctl move-leader "$(echo "$status" | grep -vF "$client," | head -n 1 | cut -d, -f2 | tr -d ' ')" || true
  fi
  kill -KILL $!
  exit 0
}
trap stop TERM

etcd --name "$name" --data-dir /data/etcd --logger zap --auto-compaction-retention 1h \
  --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls "$peer" \
  --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls "$client" \
  --initial-cluster etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-3=http://etcd-3:2380 \
  --initial-cluster-state $state &
wait $!
