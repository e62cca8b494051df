// Gets the Debian packages that tests use beside the product. `npm test` runs this during the build. It starts and enables no service.
// With `--long`, also the tools of `npm run test:long`. A server that one long test needs is unpacked by that test.
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { removeTreeSync } from "../shared/src/remove-tree.ts";
import { currentPostgres, installQuietly, unpackWithLibraries, updateLists } from "./src/debian-packages.ts";
import { targetOf } from "./src/package/native-build.ts";
import { DOCKER_CLIENT, LINTERS, UNPACKED } from "./src/servers.ts";

/** Only unpacked, with PostgreSQL. Tests find them on the PATH, or by `unpacked` of src/servers.ts. */
const SERVERS = [
  ...["docker.io", "containerd", "tini", "docker-registry", "openssh-server", "nginx", "haproxy"],
  ...["rsyslog", "rsyslog-openssl", "nats-server", "ufw"],
];

/** Installed if the machine lacks the program. */
const TOOLS = [
  { program: "ssh", packages: ["openssh-client"] },
  { program: "ip", packages: ["iproute2"] },
  { program: "iptables", packages: ["iptables"] },
  { program: "pgrep", packages: ["procps"] },
  { program: "/usr/share/zoneinfo/UTC", packages: ["tzdata"] },
  { program: "busybox", packages: ["busybox-static"] },
  { program: "chromium", packages: ["chromium"] },
  { program: "tmux", packages: ["tmux"] },
  { program: "mkfs.btrfs", packages: ["btrfs-progs"] },
  { program: "getfattr", packages: ["attr"] },
  { program: "nft", packages: ["nftables"] },
  { program: "conntrack", packages: ["conntrack"] },
  { program: "redis-cli", packages: ["redis-tools"] },
  { program: "sudo", packages: ["sudo"] },
  { program: "zsh", packages: ["zsh"] },
  { program: "fish", packages: ["fish"] },
  { program: "runc", packages: ["runc"] },
  { program: "curl", packages: ["curl"] },
  { program: "dnsmasq", packages: ["dnsmasq-base"] },
  { program: "podman", packages: ["podman"] },
  { program: "pip3", packages: ["python3-pip"] },
  { program: "go", packages: ["golang-go"] },
  { program: "rclone", packages: ["rclone"] },
  { program: "fusermount3", packages: ["fuse3"] },
  { program: "htpasswd", packages: ["apache2-utils"] },
  { program: "skopeo", packages: ["skopeo"] },
  { program: "buildah", packages: ["buildah"] },
  { program: "openssl", packages: ["openssl"] },
  { program: "dbus-daemon", packages: ["dbus-daemon"] },
  // Only firewalld's libraries: its own package would start a firewall on this machine.
  { program: "/usr/lib/python3/dist-packages/firewall", packages: ["python3-firewall"] },
  { program: "/usr/lib/python3/dist-packages/nftables", packages: ["python3-nftables"] },
  { program: "faketime", packages: ["faketime"] },
  { program: "xz", packages: ["xz-utils"] },
  { program: "bzip2", packages: ["bzip2"] },
  { program: "/sbin/apparmor_parser", packages: ["apparmor"] },
  { program: "umoci", packages: ["umoci"] },
  { program: "journalctl", packages: ["systemd"] },
  // Without the packages that would start a server on this machine.
  { program: "mariadb-backup", packages: ["mariadb-server-core", "mariadb-backup"] },
  { program: "sqlite3", packages: ["sqlite3"] },
  { program: "restic", packages: ["restic"] },
  { program: "rsync", packages: ["rsync"] },
  { program: "lego", packages: ["lego"] },
  { program: "mmdebstrap", packages: ["mmdebstrap"] },
  { program: "qemu-system-x86_64", packages: ["qemu-system-x86"] },
];

/** For the tests of other clients, and of the package for arm64. */
const LONG_TOOLS = [
  { program: "mvn", packages: ["maven"] },
  { program: "javac", packages: ["default-jdk-headless"] },
  { program: "qemu-system-aarch64", packages: ["qemu-system-arm"] },
  { program: "aarch64-linux-gnu-gcc", packages: ["gcc-aarch64-linux-gnu", "libc6-dev-arm64-cross"] },
];

const isLong = process.argv.includes("--long");
const stamp = join(UNPACKED, "packages");

function unpackServers(): void {
  const version = currentPostgres();
  removeTreeSync(UNPACKED);
  unpackWithLibraries(UNPACKED, [...SERVERS, `postgresql-${version}`, `postgresql-client-${version}`]);
  const client = join(UNPACKED, DOCKER_CLIENT);
  mkdirSync(dirname(client));
  // Later releases of Debian have it in another package.
  if (existsSync(join(UNPACKED, "usr/bin/docker"))) renameSync(join(UNPACKED, "usr/bin/docker"), client);
  writeFileSync(stamp, SERVERS.join());
}

/** Debian has neither actionlint nor micromamba, with which some long tests get further programs. */
function fetchLinters(): void {
  if (!has("micromamba")) throw new Error("micromamba is missing: install it, as CONTRIBUTING.md says");
  if (!has("actionlint"))
    execFileSync("micromamba", [
      "create",
      "-qy",
      "-p",
      LINTERS,
      "-c",
      "conda-forge",
      "actionlint",
      "shellcheck",
    ]);
}

/** On another system than Debian, the machine's own programs may do. tools/setup.mjs shows the warning. */
function attempt(what: string, work: () => void): void {
  try {
    work();
  } catch (error) {
    console.error(`Warning: cannot ${what}, so tests that need them may fail: ${(error as Error).message}`);
  }
}

const path = (process.env.PATH ?? "").split(":");
const has = (program: string): boolean => path.some((dir) => existsSync(resolve(dir, program)));
const missing = [...TOOLS, ...(isLong ? LONG_TOOLS : [])].flatMap(({ program, packages }) =>
  has(program) ? [] : packages,
);
const isUnpacked = existsSync(stamp) && readFileSync(stamp, "utf8") === SERVERS.join();
if (missing.length > 0 || !isUnpacked) updateLists();
if (missing.length > 0) attempt("install the tools", () => installQuietly("install", missing));
if (!isUnpacked) attempt("unpack the servers", unpackServers);
if (isLong) attempt("get the programs from conda-forge", fetchLinters);
if (isLong)
  attempt("add Rust's library for arm64", () => execFileSync("rustup", ["target", "add", targetOf("arm64")]));
