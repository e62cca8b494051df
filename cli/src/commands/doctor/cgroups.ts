import { existsSync, readFileSync } from "node:fs";
import { checkResult, type Finding } from "./check-result.ts";

const REQUIRED_CONTROLLERS = ["cpu", "memory", "pids"];
const IMPACT_IF_MISSING: Record<string, string> = {
  cpu: "CPU limits and shares have no effect",
  memory: "memory limits have no effect",
  pids: "PID limits have no effect",
  cpuset: "containers cannot be pinned to CPUs",
  io: "disk I/O cannot be limited",
  devices: "device access cannot be restricted",
  freezer: "creel pause does not work",
};

/** The cgroup version and controllers of this machine. */
export interface CgroupInfo {
  version: "v1" | "v2" | "hybrid" | "none";
  controllers: Set<string>;
}

/** Parses the mounted version and its controllers. */
export function readCgroups(mountinfo: string, v2Controllers: string): CgroupInfo {
  const controllers = new Set<string>();
  let v1 = false;
  let v2 = false;
  for (const line of mountinfo.split("\n")) {
    const [, options = "", type = "", superOptions = ""] =
      /^\S+ \S+ \S+ \S+ \S+ (\S+).* - (\S+) \S+ (\S+)$/.exec(line) ?? [];
    if (options === "") continue;
    if (type === "cgroup2") v2 = true;
    if (type !== "cgroup") continue;
    v1 = true;
    for (const word of superOptions.split(","))
      if (word !== "rw" && word !== "ro") controllers.add(word.replace(/^blkio$/, "io"));
  }
  for (const word of v2Controllers.trim().split(/\s+/)) if (word !== "") controllers.add(word);
  const version = v1 ? (v2 ? "hybrid" : "v1") : v2 ? "v2" : "none";
  // cgroup v2 has these without controllers: devices by BPF programs, freezer as a core file
  if (version === "v2") controllers.add("devices").add("freezer");
  return { version, controllers };
}

export function checkCgroups(cgroups: CgroupInfo = readHostCgroups()): Finding[] {
  const { version, controllers } = cgroups;
  const mode = checkResult(
    "cgroups",
    "version",
    version !== "none",
    version,
    "missing",
    "containers require cgroups: mount them on /sys/fs/cgroup",
  );
  if (version === "none") return [mode];
  return [
    mode,
    ...Object.entries(IMPACT_IF_MISSING).map(([name, impact]) => {
      const has = controllers.has(name);
      return checkResult(
        "cgroups",
        name,
        has,
        has ? "yes" : "no",
        REQUIRED_CONTROLLERS.includes(name) ? "missing" : "poor",
        impact,
      );
    }),
  ];
}

function readHostCgroups(): CgroupInfo {
  const v2 = ["/sys/fs/cgroup/cgroup.controllers", "/sys/fs/cgroup/unified/cgroup.controllers"].find(
    existsSync,
  );
  return readCgroups(readFileSync("/proc/self/mountinfo", "utf8"), v2 ? readFileSync(v2, "utf8") : "");
}
