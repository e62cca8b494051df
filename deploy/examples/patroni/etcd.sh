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

exec etcd --name "$name" --data-dir /data/etcd --logger zap --auto-compaction-retention 1h \
  --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls "$peer" \
  --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls "$client" \
  --initial-cluster etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-3=http://etcd-3:2380 \
  --initial-cluster-state $state
