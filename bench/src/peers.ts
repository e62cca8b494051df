import { spawnSync } from "node:child_process";
import { homedir } from "node:os";
import { join } from "node:path";
import { findProgram } from "@creel/shared/local-files";
import { installQuietly, updateLists } from "../../tools/src/debian-packages.ts";
import "../../tools/src/servers.ts";

/** Programs that Creel is compared with, and their Debian packages. */
const PACKAGES = {
  docker: "docker.io",
  dockerd: "docker.io",
  containerd: "containerd",
  "docker-proxy": "docker.io",
  "docker-registry": "docker-registry",
  podman: "podman",
  runc: "runc",
  crun: "crun",
  haproxy: "haproxy",
  caddy: "caddy",
  h2load: "nghttp2-client",
  etcd: "etcd-server",
  "nats-server": "nats-server",
  ip: "iproute2",
  nft: "nftables",
  iptables: "iptables",
  curl: "curl",
  dnsmasq: "dnsmasq-base",
  restic: "restic",
  rsync: "rsync",
  sshd: "openssh-server",
  busybox: "busybox-static",
  "mkfs.xfs": "xfsprogs",
  "mkfs.btrfs": "btrfs-progs",
  zstd: "zstd",
} as const;

/**
 * Programs without a Debian package, with the arguments of `cargo install`: pinned versions, without features that need
 * C libraries.
 */
const CRATES = {
  youki: ["youki@=0.7.0", "--no-default-features", "--features", "v1,v2"],
} as const;

export type Peer = keyof typeof PACKAGES | keyof typeof CRATES;

/** The cache folder of the benches: programs in `bin`, images, packages. */
export const CACHE = join(process.env.XDG_CACHE_HOME ?? join(homedir(), ".cache"), "creel-bench");

/** The path of a program; undefined if it is not installed. */
export function find(program: Peer): string | undefined {
  return findProgram(program, `${process.env.PATH ?? ""}:/usr/sbin:/sbin:${join(CACHE, "bin")}`);
}

/** Programs of `wanted` that are not installed. */
export function missing(wanted: readonly Peer[]): Peer[] {
  return wanted.filter((peer) => find(peer) === undefined);
}

/** A message that names missing programs and how to install them. */
export function missingSentence(peers: Peer[]): string {
  return `not installed, so left out of the comparison: ${peers.join(", ")} (--install-peers installs them)`;
}

/** Installs missing programs: Debian packages, without starting their services, and crates. */
export function install(wanted: readonly Peer[]): void {
  const packages = new Set<string>();
  for (const peer of missing(wanted)) {
    if (peer in CRATES) build(CRATES[peer as keyof typeof CRATES]);
    else packages.add(PACKAGES[peer as keyof typeof PACKAGES]);
  }
  if (packages.size === 0) return;
  updateLists();
  installQuietly("install", [...packages]);
}

function build(crate: readonly string[]): void {
  const args = ["install", "--locked", "--quiet", "--root", CACHE, ...crate];
  const { status, error } = spawnSync("cargo", args, { stdio: "inherit" });
  if (status !== 0) throw new Error(`cargo ${args.join(" ")} failed: ${error?.message ?? "see above"}`);
}
