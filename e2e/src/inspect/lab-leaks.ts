import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { type Lab, MEMORY_DIR } from "../../../tools/src/lab/lab.ts";

const KINDS = ["net", "mnt", "pid", "uts", "ipc"];

/** How to recognize what a lab left behind. Recorded while the lab is up. */
export interface LabTraces {
  dir: string;
  id: string;
  namespaces: Set<string>;
  /**
   * When this was recorded, in ticks since boot: later processes belong to others. If absent, all processes are
   * checked.
   */
  taken?: number;
}

/** Clock ticks per second in /proc. */
const TICKS_A_SECOND = 100;

/** A process's start time in ticks since boot. */
function startTicks(pid: string): number {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    return Number(stat.slice(stat.lastIndexOf(")") + 2).split(" ")[19]);
  } catch {
    return 0;
  }
}

function readLink(path: string): string | undefined {
  try {
    return readlinkSync(path);
  } catch {
    return undefined;
  }
}

/** Records the traces to look for after `lab` is down. */
export function tracesOf(lab: Lab): LabTraces {
  const namespaces = lab.nodes
    .filter((node) => node.pid !== 0)
    .flatMap((node) => KINDS.map((kind) => readLink(`/proc/${node.pid}/ns/${kind}`)))
    .filter((name) => name !== undefined);
  const taken = Number.parseFloat(readFileSync("/proc/uptime", "utf8")) * TICKS_A_SECOND;
  return { dir: lab.dir, id: lab.cgroup.replace("creel-", ""), namespaces: new Set(namespaces), taken };
}

function processes({ dir, id, namespaces, taken = Number.POSITIVE_INFINITY }: LabTraces): string[] {
  const found: string[] = [];
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    let command = "";
    try {
      command = readFileSync(`/proc/${pid}/cmdline`, "utf8").replaceAll("\0", " ").trim();
    } catch {
      continue;
    }
    // the kernel reuses a namespace's number for another lab as soon as the first is gone
    const inside =
      startTicks(pid) <= taken &&
      KINDS.some((kind) => namespaces.has(readLink(`/proc/${pid}/ns/${kind}`) ?? ""));
    const named = command.includes(`${dir}/`) || command.includes(id);
    if (inside || named) found.push(`process ${pid}: ${command || "(zombie)"}`);
  }
  return found;
}

/** The lab's leftovers: processes, namespaces they hold, mounts, files, interfaces, cgroups. */
export function remainingTraces(traces: LabTraces): string[] {
  const mounts = readFileSync("/proc/self/mounts", "utf8").split("\n");
  // its exit status is ignored: cgroups of others disappear while it searches
  const cgroups = spawnSync("find", ["/sys/fs/cgroup", "-type", "d", "-name", `creel-${traces.id}`], {
    encoding: "utf8",
  }).stdout;
  const execRoots = join(MEMORY_DIR, `creel-${traces.id}`);
  return [
    ...processes(traces),
    ...mounts
      .filter((line) => [traces.dir, execRoots].some((path) => line.includes(`${path}/`)))
      .map((line) => `mount: ${line}`),
    ...(existsSync(execRoots) ? [`folder: ${execRoots}`] : []),
    ...readdirSync("/sys/class/net")
      .filter((name) => name.startsWith(traces.id))
      .map((name) => `interface: ${name}`),
    ...cgroups
      .split("\n")
      .filter((line) => line !== "")
      .map((line) => `cgroup: ${line}`),
  ];
}

/** Asserts that nothing of the lab is left. Processes that are exiting have twenty seconds. */
export async function assertNothingLeft(traces: LabTraces): Promise<void> {
  for (let attempt = 0; attempt < 200 && remainingTraces(traces).length > 0; attempt++) await delay(100);
  assert.deepEqual(remainingTraces(traces), []);
}
