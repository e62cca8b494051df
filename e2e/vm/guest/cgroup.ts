import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { inspect } from "./tools.ts";

const ROOT = "/sys/fs/cgroup";
/** v1's value for unlimited memory: the largest number of pages, in bytes. */
const UNLIMITED = "9223372036854771712";

/** Whether this machine uses cgroup v2. */
export const unified: boolean = existsSync(`${ROOT}/cgroup.controllers`);

/** Selects the value for this machine's cgroup version. */
export const on = <T>(v2: T, v1: T): T => (unified ? v2 : v1);

/** The cgroup of a running container: its path within each hierarchy. */
export async function cgroupOf(name: string): Promise<string> {
  const text = readFileSync(`/proc/${await inspect(name, ".State.Pid")}/cgroup`, "utf8");
  const [, path] = on(/^0::(\/creel\/.*)$/m, /^\d+:memory:(\/creel\/.*)$/m).exec(text) ?? [];
  assert.ok(path, `${name} is in no cgroup below /creel`);
  return path;
}

/** Reads a file of a cgroup. On v1, `cgroup.*` files are read from systemd's hierarchy. */
export function file(cgroup: string, name: string): string {
  const hierarchy = unified ? "" : `/${name.split(".")[0]!.replace("cgroup", "systemd")}`;
  return readFileSync(`${ROOT}${hierarchy}${cgroup}/${name}`, "utf8").trimEnd();
}

/** A file of a running container's cgroup. */
export const cgroupFile = async (name: string, path: string): Promise<string> =>
  file(await cgroupOf(name), path);

/** Whether any hierarchy has the cgroup. */
export const exists = (cgroup: string): boolean =>
  (unified ? [""] : ["/memory", "/freezer", "/devices", "/systemd"]).some((hierarchy) =>
    existsSync(`${ROOT}${hierarchy}${cgroup}`),
  );

/** Whether the cgroup is frozen. */
export const frozen = (cgroup: string): boolean =>
  unified ? /^frozen 1$/m.test(file(cgroup, "cgroup.events")) : file(cgroup, "freezer.state") === "FROZEN";

/** The value that the kernel reports for a memory reservation. On v1, newer kernels ignore reservations. */
export function reserved(bytes: number): string {
  if (unified) return String(bytes);
  const name = `/creel-trial-${process.pid}`;
  const trial = `${ROOT}/memory${name}`;
  mkdirSync(trial);
  writeFileSync(`${trial}/memory.soft_limit_in_bytes`, String(bytes));
  const held = file(name, "memory.soft_limit_in_bytes");
  rmdirSync(trial);
  return held.replace(UNLIMITED, "max");
}

/** A cgroup's limits in v2's format on both versions, except for `share`, which has the version's own scale. */
export interface Limits {
  memory: string;
  /** Swap only, not memory plus swap. */
  swap: string;
  reservation: string;
  cpu: string;
  share: string;
  cpus: string;
  pids: string;
}

/** Reads a cgroup's limits. */
export function limits(cgroup: string): Limits {
  const read = (name: string) => file(cgroup, name).replace(UNLIMITED, "max").replace(/^-1$/, "max");
  const common = { cpus: read("cpuset.cpus"), pids: read("pids.max") };
  if (unified)
    return {
      memory: read("memory.max"),
      swap: read("memory.swap.max"),
      reservation: read("memory.low"),
      cpu: read("cpu.max"),
      share: read("cpu.weight"),
      ...common,
    };
  const [memory, both] = [read("memory.limit_in_bytes"), read("memory.memsw.limit_in_bytes")];
  return {
    memory,
    swap: both === "max" ? both : String(Number(both) - Number(memory)),
    reservation: read("memory.soft_limit_in_bytes"),
    cpu: `${read("cpu.cfs_quota_us")} ${read("cpu.cfs_period_us")}`,
    share: read("cpu.shares"),
    ...common,
  };
}

/** A cgroup's block I/O weights and rate limits, in v2's format. */
export function blockIo(cgroup: string): [weights: string, rates: string] {
  const weights = file(cgroup, on("io.bfq.weight", "blkio.bfq.weight_device")).replace("default ", "");
  if (unified) return [weights, file(cgroup, "io.max")];
  const rates = { rbps: "read_bps", wbps: "write_bps", riops: "read_iops", wiops: "write_iops" };
  let disk = "";
  const all = Object.entries(rates).map(([name, onV1]) => {
    const [device, rate = "max"] = file(cgroup, `blkio.throttle.${onV1}_device`).split(" ");
    disk ||= device!;
    return `${name}=${rate}`;
  });
  return [weights, [disk, ...all].join(" ")];
}
