import { existsSync, readdirSync, readFileSync } from "node:fs";
import { release } from "node:os";
import { gunzipSync } from "node:zlib";
import { checkResult, type Finding } from "./check-result.ts";

interface Feature {
  name: string;
  option: string;
  modules: string[];
  /** A file that exists only if the kernel has the feature. */
  indicatorFile?: string;
  isNeeded: boolean;
  // The impact if the feature is missing.
  means: string;
}

const FEATURES: Feature[] = [
  {
    name: "overlayfs",
    option: "OVERLAY_FS",
    modules: ["overlay"],
    isNeeded: false,
    means: "the overlay2 storage driver is unavailable; vfs works, but copies each layer",
  },
  {
    name: "veth",
    option: "VETH",
    modules: ["veth"],
    isNeeded: true,
    means: "container networking is unavailable",
  },
  {
    name: "bridge",
    option: "BRIDGE",
    modules: ["bridge"],
    isNeeded: true,
    means: "container networking is unavailable",
  },
  {
    name: "vxlan",
    option: "VXLAN",
    modules: ["vxlan"],
    isNeeded: true,
    means: "overlay networks are unavailable: services cannot communicate across nodes",
  },
  {
    name: "nftables",
    option: "NF_TABLES",
    modules: ["nf_tables"],
    isNeeded: true,
    means: "port publishing and load balancing are unavailable",
  },
  {
    name: "nftables NAT",
    option: "NFT_NAT",
    modules: ["nft_nat", "nft_chain_nat"],
    isNeeded: true,
    means: "port publishing and load balancing are unavailable",
  },
  {
    name: "nftables numgen",
    option: "NFT_NUMGEN",
    modules: ["nft_numgen"],
    isNeeded: true,
    means: "load balancing across tasks is unavailable",
  },
  {
    name: "nftables hash",
    option: "NFT_HASH",
    modules: ["nft_hash"],
    isNeeded: false,
    means: "creel.balance=sticky has no effect on this node, which uses round robin instead",
  },
  {
    name: "conntrack",
    option: "NF_CONNTRACK",
    modules: ["nf_conntrack"],
    isNeeded: true,
    means: "ports cannot be published",
  },
  {
    name: "WireGuard or TUN",
    option: "WIREGUARD",
    modules: ["wireguard"],
    indicatorFile: "/dev/net/tun",
    isNeeded: false,
    means: "traffic between nodes cannot be encrypted",
  },
  {
    name: "dummy devices",
    option: "DUMMY",
    modules: ["dummy"],
    isNeeded: false,
    means: "some network configurations are unavailable",
  },
  {
    name: "seccomp",
    option: "SECCOMP_FILTER",
    modules: [],
    indicatorFile: "/proc/sys/kernel/seccomp/actions_avail",
    isNeeded: true,
    means: "containers run only with --security-opt seccomp=unconfined, without a system call filter",
  },
  {
    name: "BPF",
    option: "CGROUP_BPF",
    modules: [],
    isNeeded: false,
    means: "device access cannot be restricted on cgroup v2",
  },
  {
    name: "user namespaces",
    option: "USER_NS",
    modules: [],
    indicatorFile: "/proc/self/ns/user",
    isNeeded: false,
    means: "user namespace remapping is unavailable",
  },
  {
    name: "POSIX queues",
    option: "POSIX_MQUEUE",
    modules: ["mqueue"],
    indicatorFile: "/proc/sys/fs/mqueue",
    isNeeded: false,
    means: "containers have no /dev/mqueue",
  },
];
/** The first version with mount_setattr, the newest system call that the engine needs. */
const MIN_KERNEL_VERSION = [5, 12] as const;
const NAMESPACES = ["mnt", "pid", "net", "uts", "ipc", "cgroup"];

/** The version, configuration and modules of the running kernel. */
export interface Kernel {
  version: string;
  /** CONFIG_ options that are y or m; undefined if the configuration cannot be read. */
  options: Map<string, string> | undefined;
  /** Modules that are loaded, built in or loadable. */
  modules: Set<string>;
  filesystems: Set<string>;
}

/** Checks the kernel by its configuration, loaded modules and files in /proc. */
export function checkKernel(kernel: Kernel = readKernel(), exists = existsSync): Finding[] {
  const [major = 0, minor = 0] = kernel.version.split(/[.-]/).map(Number);
  const isSupported =
    major > MIN_KERNEL_VERSION[0] || (major === MIN_KERNEL_VERSION[0] && minor >= MIN_KERNEL_VERSION[1]);
  const missing = NAMESPACES.filter((name) => !exists(`/proc/self/ns/${name}`));
  return [
    checkResult(
      "kernel",
      "version",
      isSupported,
      kernel.version,
      "missing",
      `creel-engine requires Linux ${MIN_KERNEL_VERSION.join(".")} or newer`,
    ),
    checkResult(
      "kernel",
      "namespaces",
      missing.length === 0,
      NAMESPACES.filter((name) => !missing.includes(name)).join(" "),
      "missing",
      `containers require the ${missing.join(", ")} namespaces`,
    ),
    ...FEATURES.map((feature) => checkFeature(feature, kernel, exists)),
    checkIpForwarding(),
  ];
}

function checkFeature(feature: Feature, kernel: Kernel, exists: (path: string) => boolean): Finding {
  const { name, option, means, isNeeded } = feature;
  const status = isNeeded ? "missing" : "poor";
  const loaded = feature.modules.find((module) => kernel.modules.has(module));
  if (feature.indicatorFile !== undefined && exists(feature.indicatorFile))
    return checkResult("kernel", name, true, "yes", status, means);
  if (name === "overlayfs" && kernel.filesystems.has("overlay"))
    return checkResult("kernel", name, true, "yes", status, means);
  if (loaded !== undefined) return checkResult("kernel", name, true, `module ${loaded}`, status, means);
  if (kernel.options?.get(option) === "m") {
    const advice = `${means}: install the kernel's extra modules, or reboot if it was upgraded`;
    return checkResult(
      "kernel",
      name,
      false,
      "its module is not installed, or module loading is disabled",
      status,
      advice,
    );
  }
  if (kernel.options !== undefined) {
    const value = kernel.options.get(option);
    const found = value === "y" ? "built in" : `CONFIG_${option} is not set`;
    return checkResult("kernel", name, value !== undefined, found, status, means);
  }
  return {
    area: "kernel",
    name,
    status: "unknown",
    found: "unknown: no module is loaded, and the kernel's configuration cannot be read",
    means: `without it: ${means}`,
  };
}

function checkIpForwarding(): Finding {
  const path = "/proc/sys/net/ipv4/ip_forward";
  const on = existsSync(path) && readFileSync(path, "utf8").trim() !== "0";
  return checkResult(
    "kernel",
    "IPv4 forwarding",
    on,
    on ? "on" : "off",
    "poor",
    "the daemon enables it when it creates a network",
  );
}

function readKernel(): Kernel {
  const version = release();
  const modules = new Set(existsSync("/sys/module") ? readdirSync("/sys/module") : []);
  const dir = `/lib/modules/${version}`;
  const lock = "/proc/sys/kernel/modules_disabled";
  const mayLoad = !existsSync(lock) || readFileSync(lock, "utf8").trim() === "0";
  for (const file of ["modules.builtin", ...(mayLoad ? ["modules.dep"] : [])]) {
    if (!existsSync(`${dir}/${file}`)) continue;
    for (const [, name] of readFileSync(`${dir}/${file}`, "utf8").matchAll(/^[^:\n]*\/([^/:\n]+?)\.ko/gm))
      modules.add(name!.replaceAll("-", "_"));
  }
  const filesystems = readFileSync("/proc/filesystems", "utf8")
    .split("\n")
    .map((line) => line.trim().split("\t").at(-1)!);
  return { version, options: readOptions(version), modules, filesystems: new Set(filesystems) };
}

function readOptions(version: string): Map<string, string> | undefined {
  let text: string | undefined;
  if (existsSync("/proc/config.gz")) text = gunzipSync(readFileSync("/proc/config.gz")).toString();
  const path = [`/boot/config-${version}`, `/lib/modules/${version}/config`].find(existsSync);
  if (text === undefined && path !== undefined) text = readFileSync(path, "utf8");
  return text === undefined
    ? undefined
    : new Map(
        [...text.matchAll(/^CONFIG_(\w+)=([ym])$/gm)].map(([, name = "", value = ""]) => [name, value]),
      );
}
