#!/bin/sh
# Runs Chromium in its own network namespace on a lab's bridge. It then reaches nothing else, and does not abort its requests
# (ERR_NETWORK_CHANGED) when other tests add interfaces to this machine.
set -e
[ -n "$UNSHARED" ] || UNSHARED=1 exec unshare --net "$0" "$@"
ip link add eth0 address 02:00:00:00:00:02 type veth peer name "web$$" netns "$LAB_NETWORK_PID"
nsenter --net --target "$LAB_NETWORK_PID" ip link set "web$$" master "$LAB_BRIDGE" up
[ ! -d /proc/sys/net/ipv6 ] || ip link set eth0 addrgenmode none
ip address add "$LAB_PREFIX.2/24" dev eth0
ip link set eth0 up
until ip link show eth0 | grep -q 'state UP'; do sleep 0.1; done
exec /usr/bin/chromium "$@"
