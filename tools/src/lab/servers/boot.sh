#!/bin/bash
# Runs a server, with its systemd as pid 1 of new namespaces, until it is powered off. servers.ts sets these variables:
#   TREE, SERVER, RUN   folders: the Debian that all servers share, this server's own files, and its /run
#   CGROUP              a cgroup v2 for this script; the server's root cgroup is `system` in it
#   NETWORK, BRIDGE, PORT, MAC   the file of the bridge's network namespace, and the server's connection to it
#   DROPPED_CAPABILITIES   as setpriv takes them
# The kernel is shared. So /sys and /proc/sys are read-only, except for the server's own network, and it can neither set the clock
# nor load modules.
set -e

if [ "${1-}" != inside ]; then
  mkdir -p "$CGROUP"
  echo $$ >"$CGROUP/cgroup.procs"
  while :; do
    rm -rf --one-file-system "$RUN" "$SERVER/work"
    mkdir -p "$CGROUP/system" "$RUN" "$SERVER/work"
    # The port of the last boot disappears only some time after its namespace.
    nsenter "--net=$NETWORK" ip link delete "$PORT" 2>/dev/null || true
    status=0
    (
      echo $BASHPID >"$CGROUP/system/cgroup.procs"
      exec unshare --cgroup --ipc --mount --net --pid --uts --fork "$0" inside
    ) || status=$?
    rm -f "$SERVER/pid"
    # An empty cgroup can become busy again: a command that was meant for the last boot joins it before it fails.
    while [ -d "$CGROUP/system" ] && ! find "$CGROUP/system" -depth -type d -delete 2>/dev/null; do sleep 0.1; done
    # In a pid namespace, reboot(2) ends init with SIGHUP.
    [ $status = 129 ] || exit 0
  done
fi

# This is still the machine's /proc.
read -r pid _ </proc/self/stat
# A new network namespace copies the machine's setting, but a new server has forwarding disabled.
echo 0 >/proc/sys/net/ipv4/ip_forward
ip link add eth0 address "$MAC" type veth peer "$PORT" netns "$NETWORK"
nsenter "--net=$NETWORK" ip link set "$PORT" master "$BRIDGE" up

cd "$SERVER"
mount -t overlay -o "lowerdir=$TREE,upperdir=changes,workdir=work,index=off,volatile" root root
# Not on the overlay, because the engine's own overlays cannot be.
mount --bind var root/var
# `data` is a disk, or else a link to the data root.
[ -L data ] || mount --bind -o X-mount.mkdir data root/var/lib/creel
cd root
mount --bind -o nosuid,nodev,noexec "$RUN" run

mount -t proc proc proc
mount --bind proc/sys/net proc/sys/net
mount --rbind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
[ ! -e proc/sysrq-trigger ] || mount --bind -o ro proc/sysrq-trigger proc/sysrq-trigger
cat /proc/sys/kernel/random/uuid >run/boot_id
mount --bind run/boot_id proc/sys/kernel/random/boot_id
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup

mount -t tmpfs -o mode=755 dev dev
mkdir dev/{pts,shm,net}
cp -a /dev/{null,zero,full,random,urandom,tty} dev/
[ ! -e /dev/net/tun ] || cp -a /dev/net/tun dev/net/
mount -t devpts -o newinstance,ptmxmode=666,gid=5,mode=620 devpts dev/pts
ln -s pts/ptmx dev/ptmx

echo "$pid" >"$SERVER/pid"
pivot_root . mnt
hash -r
umount --lazy /mnt
mount --make-rshared /
exec env -i container=other /usr/bin/setpriv --bounding-set "$DROPPED_CAPABILITIES" /sbin/init
