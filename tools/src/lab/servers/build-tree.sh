#!/bin/bash
# build-tree.sh SUITE MIRROR FOLDER: creates the file system of a Debian server with systemd and sshd, unless the folder exists.
set -euo pipefail
umask 022
suite=$1 mirror=$2 folder=$3 tree=$3.new
mkdir -p "$(dirname "$folder")"
exec 9>"$folder.lock"
flock 9
[ ! -e "$folder" ] || exit 0
rm -rf --one-file-system "$tree"

packages=(systemd-sysv libpam-systemd dbus openssh-server sudo iproute2 procps nftables iptables rsync restic libatomic1
  ca-certificates curl busybox)
# Only downloaded, with their dependencies, since a server has no mirror.
download='for name in firewalld ufw; do
  mkdir -p "$1/srv/packages/$name/partial"
  APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get -qq --download-only -oDir::Cache::archives="$1/srv/packages/$name" install $name || exit
done'
unshare --mount mmdebstrap --quiet --variant=apt --format=directory --include="${packages[*]}" \
  --keyring=/usr/share/keyrings/debian-archive-keyring.gpg --aptopt='Acquire::Languages "none"' \
  --dpkgopt='path-exclude=/usr/share/'{doc,man,locale}'/*' --dpkgopt=force-unsafe-io --customize-hook="$download" \
  "$suite" "$tree" "$mirror"
cd "$tree"

# These would change the kernel that the server shares with this machine, or have no purpose on it.
for unit in systemd-{timesyncd,sysctl,udevd,udev-trigger,modules-load,binfmt,random-seed,pstore,remount-fs}.service \
  {console-getty,getty-static,getty@,e2scrub_reap}.service systemd-journald-audit.socket proc-sys-fs-binfmt_misc.{auto,}mount \
  {sys-kernel-{config,debug,tracing},sys-fs-fuse-connections,dev-hugepages}.mount \
  {apt-daily,apt-daily-upgrade,dpkg-db-backup,fstrim,e2scrub_all}.timer; do
  ln -sf /dev/null "etc/systemd/system/$unit"
done
mkdir -p etc/sysctl.d
printf '%s\n' '# Never applied. It keeps creeld from resizing the table of the shared kernel.' \
  net.netfilter.nf_conntrack_max=262144 >etc/sysctl.d/shared-kernel.conf
# Without CAP_AUDIT_CONTROL, a login cannot replace the login uid of whoever started the server.
sed -i /pam_loginuid/d etc/pam.d/*

chroot . systemctl --quiet enable systemd-networkd
for user in admin careful guest; do chroot . useradd --no-user-group --create-home --password '*' $user; done
printf '%s\n' 'admin ALL=(ALL) NOPASSWD: ALL' 'careful ALL=(ALL) ALL' >etc/sudoers.d/lab
printf '%s\n' 'HostKey /etc/ssh/lab-host-key' 'AuthorizedKeysFile /etc/ssh/lab-keys' 'PasswordAuthentication no' \
  >etc/ssh/sshd_config.d/lab.conf
rm -f var/lib/dbus/machine-id etc/ssh/ssh_host_* etc/resolv.conf
: >etc/machine-id
: >etc/apt/sources.list
mv "$tree" "$folder"
