// Installs the Debian packages that tests use beside the product, where they are missing. `npm test` runs this during the build.
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { resolve } from "node:path";

const wanted = [
  { program: "dockerd", packages: ["docker.io"] },
  { program: "busybox", packages: ["busybox-static"] },
  { program: "chromium", packages: ["chromium"] },
  { program: "tmux", packages: ["tmux"] },
  { program: "mkfs.btrfs", packages: ["btrfs-progs"] },
  { program: "getfattr", packages: ["attr"] },
  { program: "nft", packages: ["nftables"] },
  { program: "conntrack", packages: ["conntrack"] },
  { program: "/usr/sbin/sshd", packages: ["openssh-server", "openssh-client"] },
  { program: "redis-cli", packages: ["redis-tools"] },
  { program: "sudo", packages: ["sudo"] },
  { program: "zsh", packages: ["zsh"] },
  { program: "fish", packages: ["fish"] },
  { program: "runc", packages: ["runc"] },
  { program: "nats-server", packages: ["nats-server"] },
  { program: "curl", packages: ["curl"] },
  { program: "dnsmasq", packages: ["dnsmasq-base"] },
  { program: "podman", packages: ["podman"] },
  { program: "go", packages: ["golang-go"] },
  { program: "docker-registry", packages: ["docker-registry"] },
  { program: "rclone", packages: ["rclone"] },
  { program: "fusermount3", packages: ["fuse3"] },
  { program: "htpasswd", packages: ["apache2-utils"] },
  { program: "skopeo", packages: ["skopeo"] },
  { program: "buildah", packages: ["buildah"] },
  { program: "openssl", packages: ["openssl"] },
  { program: "ufw", packages: ["ufw"] },
  { program: "dbus-daemon", packages: ["dbus-daemon"] },
  // Only firewalld's libraries: its own package would start a firewall on this machine.
  { program: "/usr/lib/python3/dist-packages/firewall", packages: ["python3-firewall"] },
  { program: "/usr/lib/python3/dist-packages/nftables", packages: ["python3-nftables"] },
  { program: "faketime", packages: ["faketime"] },
  { program: "xz", packages: ["xz-utils"] },
  { program: "bzip2", packages: ["bzip2"] },
  { program: "/sbin/apparmor_parser", packages: ["apparmor"] },
  { program: "umoci", packages: ["umoci"] },
  { program: "rsyslogd", packages: ["rsyslog", "rsyslog-openssl"] },
  { program: "journalctl", packages: ["systemd"] },
  { program: "pg_ctlcluster", packages: ["postgresql"] },
  // Without the packages that would start a server on this machine.
  { program: "mariadb-backup", packages: ["mariadb-server-core", "mariadb-backup"] },
  { program: "sqlite3", packages: ["sqlite3"] },
  { program: "restic", packages: ["restic"] },
  { program: "rsync", packages: ["rsync"] },
  { program: "lego", packages: ["lego"] },
  { program: "haproxy", packages: ["haproxy"] },
  { program: "nginx", packages: ["nginx"] },
  { program: "mmdebstrap", packages: ["mmdebstrap"] },
  { program: "qemu-system-x86_64", packages: ["qemu-system-x86"] },
];
const path = (process.env.PATH ?? "").split(":");
const missing = wanted.filter(({ program }) => !path.some((dir) => existsSync(resolve(dir, program))));
if (missing.length > 0) {
  const packages = missing.flatMap((each) => each.packages);
  console.log(`tests need Debian packages that are missing here: apt-get install ${packages.join(" ")}`);
  spawnSync("apt-get", ["update", "-q"], { stdio: "inherit" });
  spawnSync("apt-get", ["install", "-yq", "--no-install-recommends", ...packages], { stdio: "inherit" });
}
