// Classifies the daemon.json keys that dockerd has and creeld lacks, so that a dockerd configuration can be reused.

import { isDeepStrictEqual } from "node:util";

/** Keys of dockerd's file that make no difference to creeld, with the reason. */
export const IGNORED_DOCKERD_KEYS: Record<string, string> = {
  "api-cors-header": "the API never sends CORS headers",
  builder: "build-cache-size limits the cache, and allow-insecure-builds grants entitlements",
  containerd: "Creel does not use containerd",
  "containerd-namespace": "Creel does not use containerd",
  "containerd-plugin-namespace": "Creel does not use containerd",
  "cri-containerd": "Creel does not use containerd",
  "default-init": "Creel has its own init program",
  "deprecated-key-path": "dockerd ignores it, too",
  "exec-opts": "Creel uses the machine's cgroups directly; cgroup-parent sets where",
  experimental: "no feature depends on it",
  features: "they are dockerd's own",
  "firewall-backend": "Creel uses nftables, and adapts to a host with iptables",
  "init-path": "Creel has its own init program",
  "ip-forward-no-drop": "only packets of Creel's networks are forwarded",
  "live-restore": "containers always keep running without creeld",
  "log-format": "creeld logs JSON",
  "network-control-plane-mtu": "the control plane adapts to the network",
  "network-diagnostic-port": "creel doctor checks the network",
  "oom-score-adjust": "the systemd unit sets it",
  "raw-logs": "creeld logs JSON",
  "shutdown-timeout": "each container has its own grace period (creel run --stop-timeout)",
  "swarm-raft-election-tick": "the managers choose it",
  "swarm-raft-heartbeat-tick": "the managers choose it",
  "userland-proxy": "Creel forwards published ports itself",
  "userland-proxy-path": "Creel forwards published ports itself",
};

/** Keys that affect container privileges or networking. Only the values in `fits` are accepted; `instead` is the advice. */
export const UNSUPPORTED_DOCKERD_KEYS: Record<string, { fits: unknown[]; instead: string }> = {
  "allow-direct-routing": { fits: [false], instead: "publish the containers' ports" },
  "allow-nondistributable-artifacts": { fits: [[]], instead: "remove it: such layers are never pushed" },
  bip6: { fits: [""], instead: "create a network with --ipv6" },
  bridge: { fits: ["", "docker0"], instead: "create a network and name it with creel run --network" },
  "bridge-accept-fwmark": { fits: [""], instead: "write a rule in the chain DOCKER-USER" },
  "cpu-rt-period": { fits: [0], instead: "remove it: Creel assigns no real-time budget" },
  "cpu-rt-runtime": { fits: [0], instead: "remove it: Creel assigns no real-time budget" },
  "default-cgroupns-mode": { fits: ["", "private"], instead: "use creel run --cgroupns" },
  "default-gateway": { fits: [""], instead: "create a network with --gateway" },
  "default-gateway-v6": { fits: [""], instead: "create a network with --ipv6" },
  "default-ipc-mode": { fits: ["", "private"], instead: "use creel run --ipc" },
  "default-network-opts": { fits: [{}], instead: "use creel network create --opt" },
  "fixed-cidr": { fits: [""], instead: "create a network with --ip-range" },
  "fixed-cidr-v6": { fits: [""], instead: "create a network with --ipv6" },
  graph: { fits: [], instead: "use data-root" },
  "host-gateway-ip": { fits: [""], instead: "use creel run --add-host with the address" },
  "host-gateway-ips": { fits: [[]], instead: "use creel run --add-host with the address" },
  icc: { fits: [true], instead: "separate containers by networks" },
  ip: { fits: ["", "0.0.0.0"], instead: "publish ports on one address: -p 127.0.0.1:8080:80" },
  ip6tables: { fits: [true], instead: "remove it: networks need Creel's firewall rules" },
  "ip-forward": { fits: [true], instead: "remove it: networks need forwarding" },
  "ip-masq": {
    fits: [true],
    instead: "create a network with --opt com.docker.network.bridge.enable_ip_masquerade=false",
  },
  iptables: { fits: [true], instead: "remove it: networks need Creel's firewall rules" },
  ipv6: { fits: [false], instead: "create a network with --ipv6" },
  "resolv-conf": { fits: [""], instead: "set the servers in the machine's /etc/resolv.conf" },
  rootless: { fits: [false], instead: "run creeld as root; userns-remap gives containers other users" },
  "seccomp-profile": { fits: ["", "builtin"], instead: "use creel run --security-opt seccomp=FILE" },
  "selinux-enabled": { fits: [false], instead: "remove it: Creel sets no SELinux labels by itself" },
  "storage-opts": {
    fits: [[], ["overlay2.override_kernel_check=true"]],
    instead: "remove it: storage drivers have no options",
  },
  "swarm-default-advertise-addr": { fits: [""], instead: "use creel swarm init --advertise-addr" },
};

/** The verdict on a dockerd-only key: ignored or rejected, with the reason. */
export interface DockerdKey {
  refused: boolean;
  /** Empty if the value matches creeld's behaviour. */
  text: string;
}

/** Looks up a key that creeld does not have. Undefined: dockerd does not have it either. */
export function dockerdKey(name: string, value: unknown): DockerdKey | undefined {
  const reason = IGNORED_DOCKERD_KEYS[name];
  if (reason !== undefined) return { refused: false, text: `${name} has no effect: ${reason}` };
  const rule = UNSUPPORTED_DOCKERD_KEYS[name];
  if (rule === undefined) return undefined;
  if (rule.fits.some((each) => isDeepStrictEqual(each, value))) return { refused: false, text: "" };
  return { refused: true, text: `${name} is a dockerd setting that Creel does not support: ${rule.instead}` };
}
