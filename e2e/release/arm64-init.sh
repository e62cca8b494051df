#!/bin/busybox sh
# The first process of the machine of arm64.test.ts. Its files are the initial RAM disk.
export PATH=/usr/bin:/bin:/sbin HOME=/root
if [ "$1" != moved ]; then
  /bin/busybox --install -s /bin
  # The kernel loads modules with this.
  ln -sf /bin/busybox /sbin/modprobe
  # Containers need pivot_root, which the kernel's first root refuses.
  mount --bind / /mnt && cd /mnt && mount --move . / && exec chroot . /init moved
fi
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t devtmpfs devtmpfs /dev
mkdir /dev/pts && mount -t devpts devpts /dev/pts
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/lib
hostname vm
ip link set lo up
modprobe dummy
ip address add 192.0.2.1/24 dev dummy0 && ip link set dummy0 up && ip route add default dev dummy0

creeld >/creeld.log 2>&1 &
(
  set -ex
  echo "result: $(uname -m)"
  # Polling with the CLI would take half of the emulated CPU from the starting daemon.
  until [ -S /run/creel/creel.sock ] && creel version; do kill -0 $! && sleep 5 || exit; done
  creel load -i /whoami.tar
  echo "result: $(creel run --rm --init --entrypoint /busybox -v /bin/busybox:/busybox whoami grep ^Seccomp: /proc/self/status)"
  creel swarm init --advertise-addr 192.0.2.1 --dispatcher-heartbeat 60s
  creel service create --quiet --name web --replicas 2 --publish 8080:8080 --hostname '{{.Task.Slot}}-replica' whoami
  creel service scale web=3
  until [ "$(for _ in $(seq 12); do wget -qO- http://192.0.2.1:8080; done | grep -o '[0-9]-replica' | sort -u | tee /answered | wc -l)" = 3 ]; do sleep 5; done
  echo "result: $(xargs </answered)"
)
tail -n 15 /var/lib/creel/engine.log /creeld.log
poweroff -f
