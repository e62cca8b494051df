import { isContainerInterface } from "@creel/shared/container-interfaces";
import { compareNatural } from "../output/natural-order.ts";
import { FIND_ROOT, type Machine } from "./machine.ts";

/** Held during a package installation, which continues if the SSH connection is lost. */
export const LOCK = "/run/creel-install.lock";
/** The digest of the package that was installed last. */
export const DIGEST_FILE = "/var/cache/creel/package.sha256";
/** Includes the wait for the system's own package manager. */
export const INSTALL_MS = 30 * 60_000;

const OLDEST_KERNEL = "5.12";
/** Certificates are backdated by one hour. */
const MAX_CLOCK_ERROR_MS = 30 * 60_000;
const ARCHITECTURES: Record<string, string> = { x86_64: "amd64", aarch64: "arm64" };

/** A machine's system properties and the state of its Creel installation. */
export interface MachineFacts {
  system: string;
  /** Debian's architecture names: amd64, arm64. */
  architecture: string;
  kernel: string;
  hostname: string;
  /** The glibc version; empty for another C library. */
  glibc: string;
  systemd: boolean;
  apt: boolean;
  /** The user who logged in, if sudo was needed. */
  user: string;
  clockErrorMs: number;
  freeBytes: number;
  /** IPv4, without loopback and link-local ones. */
  addresses: string[];
  /** The subset of `addresses` on container bridges such as docker0, which other machines cannot reach. */
  bridged: string[];
  /** The source address of the default route; empty if there is none. */
  uplink: string;
  /** The UDP ports that are in use. */
  udpPorts: number[];
  /** How Creel is installed; undefined if it is not, or if the installation was interrupted. */
  installed: "deb" | "tgz" | "checkout" | undefined;
  root: string;
  digest: string;
}

const SCRIPT = String.raw`
  [ ! -e ${LOCK} ] || flock ${LOCK} true
  ${FIND_ROOT}
  echo "root=$root"
  echo "system=$(uname -s)"; echo "machine=$(uname -m)"; echo "kernel=$(uname -r)"; echo "hostname=$(uname -n)"
  echo "glibc=$(getconf GNU_LIBC_VERSION 2>/dev/null)"
  echo "user=$SUDO_USER"
  echo "apt=$(command -v apt-get)"
  echo "deb=$(dpkg-query --status creel 2>/dev/null | grep '^Status:')"
  echo "digest=$(cat ${DIGEST_FILE} 2>/dev/null)"
  [ ! -d /run/systemd/system ] || echo systemd=yes
  [ ! -e "$root/tools/setup.mjs" ] || echo checkout=yes
  for dir in /var/tmp /usr; do echo "free=$(stat -f -c '%a %S' $dir)"; done
  grep -B1 '/32 host LOCAL' /proc/net/fib_trie | sed -n 's/.*-- \([0-9.]*\)$/address=\1/p'
  ip -o -4 address 2>/dev/null | sed -n 's/^[0-9]*: *\([^ ]*\) *inet \([0-9.]*\).*/interface=\1 \2/p'
  # This asks the kernel, and sends nothing.
  ip -o -4 route get 192.0.2.1 2>/dev/null | sed -n 's/.* src \([0-9.]*\).*/uplink=\1/p'
  cat /proc/net/udp /proc/net/udp6 2>/dev/null | sed -n 's/^ *[0-9]*: [0-9A-F]*:\([0-9A-F]*\) .*/udp=\1/p'
  echo "time=$(date +%s)"`;

/** cloud-init writes status.json when it starts, and result.json when it finishes. */
const CLOUD_INIT_RUNNING = "[ -e /run/cloud-init/status.json ] && ! [ -e /run/cloud-init/result.json ]";
const CLOUD_INIT_TIMEOUT_SECONDS = 600;

/**
 * Waits for cloud-init, which may still change the hostname, users and clock, and install packages. Times out silently, since
 * cloud-init itself may be running this command.
 */
export async function waitForCloudInit(machine: Machine, onWait: () => void): Promise<void> {
  if ((await machine.attempt(CLOUD_INIT_RUNNING)).status !== 0) return;
  onWait();
  const script = `for _ in $(seq ${CLOUD_INIT_TIMEOUT_SECONDS}); do ${CLOUD_INIT_RUNNING} || break; sleep 1; done`;
  await machine.run("wait for cloud-init", script, { timeoutMs: INSTALL_MS });
}

/** Gathers facts without changing the machine. Waits for any installation in progress. */
export async function gatherFacts(machine: Machine): Promise<MachineFacts> {
  const output = await machine.run("examine the system", SCRIPT, { timeoutMs: INSTALL_MS });
  return parseFacts(output, Date.now());
}

function parseFacts(output: string, now: number): MachineFacts {
  const all = (key: string): string[] =>
    output.split("\n").flatMap((line) => (line.startsWith(`${key}=`) ? [line.slice(key.length + 1)] : []));
  const one = (key: string): string => all(key)[0] ?? "";
  const free = all("free").map((text) =>
    text.split(" ").reduce((bytes, factor) => bytes * Number(factor), 1),
  );
  const root = one("root");
  const installed = (): MachineFacts["installed"] => {
    if (root === "/usr/lib/creel" && one("deb"))
      return / ok (installed|triggers)/.test(one("deb")) ? "deb" : undefined;
    if (root === "") return undefined;
    return one("checkout") ? "checkout" : "tgz";
  };
  return {
    system: one("system"),
    architecture: ARCHITECTURES[one("machine")] ?? one("machine"),
    kernel: one("kernel"),
    hostname: one("hostname"),
    glibc: one("glibc").replace("glibc ", ""),
    systemd: one("systemd") !== "",
    apt: one("apt") !== "",
    user: one("user") === "root" ? "" : one("user"),
    clockErrorMs: Number(one("time")) * 1000 - now,
    freeBytes: Math.min(...free),
    addresses: [...new Set(all("address"))].filter((address) => !/^(127|169\.254)\./.test(address)),
    bridged: all("interface").flatMap((text) => {
      const [name = "", address = ""] = text.split(" ");
      return isContainerInterface(name) ? [address] : [];
    }),
    uplink: one("uplink"),
    udpPorts: all("udp").map((hex) => Number.parseInt(hex, 16)),
    installed: installed(),
    root,
    digest: one("digest"),
  };
}

/** Explains why a machine cannot be a node with any package; undefined if it can. */
export function unmetRequirement(name: string, facts: MachineFacts): string | undefined {
  if (facts.system !== "Linux") return `${name} runs ${facts.system}: nodes need Linux`;
  if (compareNatural(facts.kernel, OLDEST_KERNEL) < 0)
    return `${name} runs Linux ${facts.kernel}, and Creel needs ${OLDEST_KERNEL} or newer: boot a newer kernel`;
  if (!facts.systemd)
    return `${name} does not run systemd: use a system that does, such as Debian 12 or Ubuntu 22.04`;
  if (Math.abs(facts.clockErrorMs) > MAX_CLOCK_ERROR_MS)
    return `the clock of ${name} differs from this computer's by ${Math.round(Math.abs(facts.clockErrorMs) / 60_000)} minutes: set it, for example with timedatectl set-ntp true`;
  return undefined;
}
