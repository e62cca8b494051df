// The areas of the end-to-end tests, roughly the slowest first.
import { type PackageName, REGISTRY } from "./packages.ts";

/** Test files on one subject. */
export interface Area {
  /**
   * Folders and files of e2e/test, without extensions. A file belongs to the area that lists its most specific
   * path.
   */
  paths: string[];
  /** Packages beyond {@link LAB_NEEDS}. */
  needs?: PackageName[];
  /** Those of `needs` that its tests tagged `[main]` use. A plain `npm test` installs only these. */
  mainNeeds?: PackageName[];
  /** Additional packages for the long tests. */
  longNeeds?: PackageName[];
}

/** What every end-to-end test may use. */
export const LAB_NEEDS: PackageName[] = [
  "docker",
  "busybox",
  "ip",
  "nft",
  "pgrep",
  "curl",
  "openssl",
  "tzdata",
  "mkfs.ext4",
];

/** The sources from which long tests get additional programs. */
export const LONG_NEEDS: PackageName[] = ["micromamba", "debian-archive"];

const SSH: PackageName[] = ["ssh", "sshd"];
/** For `useServers()`, whose default is Debian 13. */
const SERVERS: PackageName[] = ["ssh", "debian-13-server"];
const DATABASE: PackageName[] = ["postgres", "nginx"];
const BACKUPS: PackageName[] = ["restic", "rsync"];
const DOCKERD: PackageName[] = ["dockerd", "containerd", "runc", "iptables"];
const PLUGINS: PackageName[] = ["go", "rclone", "fusermount3"];
const DJANGO: PackageName[] = ["postgres", "redis-cli", "pip3"];

/** By name. */
export const AREAS: Record<string, Area> = {
  acceptance: {
    paths: ["acceptance"],
    needs: [...DJANGO, "chromium"],
    longNeeds: [...SSH, ...BACKUPS, ...SERVERS, "strace"],
  },
  docker: {
    paths: ["docker"],
    needs: ["dockerd", "runc", "iptables", "rsync"],
    longNeeds: ["postgres", "tmux"],
  },
  containers: {
    paths: ["containers", "engine", "security"],
    needs: ["tmux", "rsyslogd", "journalctl", "dnsmasq", "conntrack", "getfattr"],
    mainNeeds: ["getfattr"],
    longNeeds: [...DOCKERD, "btrfs", "zstd", "pip3"],
  },
  routes: {
    paths: ["routes"],
    needs: ["dnsmasq", "nginx", "haproxy", "htpasswd", "go", "lego", "zstd", "python3"],
    mainNeeds: ["dnsmasq", "htpasswd"],
    longNeeds: ["chromium", "caddy", "rsync"],
  },
  stacks: {
    paths: ["stacks"],
    needs: [...DATABASE, ...BACKUPS, "dnsmasq"],
    mainNeeds: [...DATABASE, "dnsmasq"],
    longNeeds: [...DJANGO, ...REGISTRY, "ssh", "tmux", "chromium", "go", "lego"],
  },
  data: {
    paths: ["data"],
    needs: [...BACKUPS, "getfattr"],
    longNeeds: [...DATABASE, ...SSH, "rclone", "btrfs", "pip3", "go"],
  },
  databases: {
    paths: [
      "data/continuous",
      "data/continuous-faults",
      "data/other-databases",
      "data/patroni",
      "data/postgres-upgrade",
    ],
    needs: ["postgres", ...BACKUPS],
    longNeeds: [...SSH, "rclone", "redis-cli", "mariadb-backup", "sqlite3", "pip3", "go"],
  },
  "stateful-servers": { paths: ["data/stateful-servers"], longNeeds: ["rsync", "mvn", "javac"] },
  services: {
    paths: ["services", "service"],
    needs: ["dnsmasq"],
    mainNeeds: ["dnsmasq"],
    longNeeds: ["chromium", "conntrack", "rsync"],
  },
  images: {
    paths: ["images", "build"],
    needs: [...REGISTRY, "ssh", "tmux", "xz", "bzip2"],
    longNeeds: [...DOCKERD, "mmdebstrap", "podman", "buildah", "umoci", "zstd", "pip3", "go"],
  },
  trees: {
    paths: ["trees"],
    needs: [...REGISTRY, "python3", "bsdtar", "rsync"],
    longNeeds: [...DOCKERD, "restic", "go", "btrfs", "mmdebstrap", "python-venv"],
  },
  plugins: { paths: ["plugins"], needs: [...PLUGINS, ...REGISTRY], longNeeds: DOCKERD },
  observe: {
    paths: ["observe", "bus", "metrics-and-logs"],
    needs: ["chromium", "tmux", "nats", "runc"],
    longNeeds: [...SSH, ...BACKUPS, "dnsmasq", "go", "faketime"],
  },
  users: {
    paths: ["users"],
    needs: ["ssh"],
    longNeeds: [...PLUGINS, ...REGISTRY, ...BACKUPS, "sshd", "nginx", "tmux"],
  },
  cluster: {
    paths: ["cluster", "swarm", "start", "upgrade"],
    needs: ["zstd"],
    mainNeeds: ["zstd"],
    longNeeds: ["faketime"],
  },
  faults: {
    paths: ["faults", "isolation"],
    needs: ["rsync"],
    longNeeds: [...DATABASE, ...BACKUPS, ...SSH, "conntrack", "strace", "sudo"],
  },
  network: {
    paths: ["addresses", "clouds", "ipv6", "overlay", "visitors"],
    needs: ["iptables"],
    longNeeds: [...DOCKERD, "nginx", "postfix"],
  },
  firewalls: {
    paths: ["firewall", "providers/firewalls"],
    needs: [...SERVERS, "iptables"],
    longNeeds: [...DOCKERD, ...BACKUPS, "sshd", "sudo", "debian-12-server"],
  },
  providers: {
    paths: ["providers"],
    needs: [...SSH, ...BACKUPS, "sudo", "iptables"],
  },
  systemd: { paths: ["systemd"], needs: SERVERS, longNeeds: ["postgres", "debian-12-server"] },
  install: {
    paths: ["cloud-machine", "faults/cluster-reboot", "lab-servers", "machines", "package", "purge"],
    needs: SERVERS,
    longNeeds: [
      ...SSH,
      ...BACKUPS,
      "debian-12-server",
      "sudo",
      "xz",
      "tmux",
      "redis-cli",
      "dnsmasq",
      "zstd",
      "go",
    ],
  },
  clients: {
    paths: ["bad-input", "cli", "clients", "docker-options", "newest-docker", "ssh", "tls", "wrong-values"],
    needs: [...SSH, ...BACKUPS, "sudo", "tmux"],
    longNeeds: [...DOCKERD, ...REGISTRY, "zstd", "pip3", "go", "mvn", "javac"],
  },
  manual: {
    paths: ["demonstration", "lab", "manual", "tutorial", "wait"],
    longNeeds: [...SSH, ...DJANGO, ...REGISTRY, ...BACKUPS, ...SERVERS, "nginx", "sudo", "dnsmasq", "go"],
  },
  oci: { paths: ["oci"], needs: ["runc", "tmux"], longNeeds: [...DOCKERD, "podman", "go"] },
  "build-suites": {
    paths: ["build/suites"],
    longNeeds: [...DOCKERD, ...REGISTRY, "podman", "buildah", "go"],
  },
  growth: { paths: ["faults/growth"] },
  "fifty-nodes": { paths: ["cluster/fifty-nodes"] },
  server: { paths: ["server"], longNeeds: ["ssh", "mmdebstrap", "qemu-system-x86_64", "xz"] },
  vm: { paths: ["vm"], longNeeds: [...DATABASE, "mmdebstrap", "qemu-system-x86_64", "apparmor", "go", "xz"] },
};

/** The area of a file, by its path in e2e/test. Throws if there is none, so that no file is left out unnoticed. */
export function areaOf(file: string): string {
  for (const parts = file.replace(/\..*/, "").split("/"); parts.length > 0; parts.pop()) {
    const found = Object.entries(AREAS).find(([, { paths }]) => paths.includes(parts.join("/")));
    if (found) return found[0];
  }
  throw new Error(`e2e/test/${file} is in no area: add it to tools/src/testing/areas.ts`);
}
