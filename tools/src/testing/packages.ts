// The Debian packages that tests use beside the product. A stage names those that it needs.

/** Only unpacked, so that no service is installed. Tests find them on the PATH, or by `unpacked` of ../servers.ts. */
export const SERVERS = {
  dockerd: ["docker.io"],
  containerd: ["containerd", "tini"],
  registry: ["docker-registry"],
  sshd: ["openssh-server"],
  nginx: ["nginx"],
  postfix: ["postfix"],
  haproxy: ["haproxy"],
  caddy: ["caddy"],
  rsyslogd: ["rsyslog", "rsyslog-openssl"],
  nats: ["nats-server"],
  // VERSION is the one of the machine's release.
  postgres: ["postgresql-VERSION", "postgresql-client-VERSION"],
};

/** Installed unless the machine has the program of that name, or its file in {@link FILES}. */
export const TOOLS = {
  ssh: ["openssh-client"],
  ip: ["iproute2"],
  iptables: ["iptables"],
  pgrep: ["procps"],
  tzdata: ["tzdata"],
  busybox: ["busybox-static"],
  chromium: ["chromium"],
  tmux: ["tmux"],
  btrfs: ["btrfs-progs"],
  "mkfs.ext4": ["e2fsprogs"],
  "mkfs.xfs": ["xfsprogs"],
  getfattr: ["attr"],
  nft: ["nftables"],
  conntrack: ["conntrack"],
  "redis-cli": ["redis-tools"],
  sudo: ["sudo"],
  zsh: ["zsh"],
  fish: ["fish"],
  runc: ["runc"],
  curl: ["curl"],
  dnsmasq: ["dnsmasq-base"],
  podman: ["podman"],
  bsdtar: ["libarchive-tools"],
  python3: ["python3"],
  "python-venv": ["python3-venv"],
  "python-seccomp": ["python3-seccomp"],
  pip3: ["python3-pip"],
  go: ["golang-go"],
  rclone: ["rclone"],
  fusermount3: ["fuse3"],
  htpasswd: ["apache2-utils"],
  skopeo: ["skopeo"],
  buildah: ["buildah"],
  openssl: ["openssl"],
  faketime: ["faketime"],
  xz: ["xz-utils"],
  bzip2: ["bzip2"],
  zstd: ["zstd"],
  apparmor: ["apparmor"],
  umoci: ["umoci"],
  journalctl: ["systemd"],
  // Without the packages that would start a server on this machine.
  "mariadb-backup": ["mariadb-server-core", "mariadb-backup"],
  sqlite3: ["sqlite3"],
  strace: ["strace"],
  restic: ["restic"],
  rsync: ["rsync"],
  lego: ["lego"],
  mmdebstrap: ["mmdebstrap"],
  mvn: ["maven"],
  javac: ["default-jdk-headless"],
  "qemu-system-x86_64": ["qemu-system-x86"],
  "qemu-system-aarch64": ["qemu-system-arm"],
  "aarch64-linux-gnu-gcc": ["gcc-aarch64-linux-gnu", "libc6-dev-arm64-cross"],
};

/** The program or file by which a machine's own tool or server is found, unless that is a program of its name. */
export const FILES: Record<string, string> = {
  registry: "docker-registry",
  sshd: "/usr/sbin/sshd",
  nginx: "/usr/sbin/nginx",
  postfix: "/usr/sbin/postfix",
  nats: "nats-server",
  postgres: "/usr/bin/pg_createcluster",
  tzdata: "/usr/share/zoneinfo/UTC",
  python3: "/usr/bin/python3",
  "python-venv": "/usr/share/doc/python3-venv",
  "python-seccomp": "/usr/share/doc/python3-seccomp",
  apparmor: "/sbin/apparmor_parser",
};

/** Dependencies that do not come from the machine's packages. Each has an entry in providers.ts. */
export type ProvidedName =
  | "debian-archive"
  | "docker"
  | "debian-12-server"
  | "debian-13-server"
  | "micromamba"
  | "actionlint"
  | "rust-arm64";

export type PackageName = keyof typeof SERVERS | keyof typeof TOOLS | ProvidedName;

/** What e2e/src/servers/registry.ts and Rust's tests need for a registry. */
export const REGISTRY: PackageName[] = ["registry", "htpasswd", "skopeo"];
