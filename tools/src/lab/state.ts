import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** A process of the lab, as seen from outside. */
export interface LabProcess {
  /** Its id; 0 while there is none. */
  pid: number;
  /** Its start time in clock ticks since boot, which distinguishes it from a later process with the same id. */
  startTime: string;
}

/** One host of a lab; the process is its init. */
export interface LabNode extends LabProcess {
  name: string;
  /** IPv4 address on the lab's bridge. */
  address: string;
  /** The name of the host's port on the bridge. */
  port: string;
}

/** The lab's state file, which `down` needs. It is written before each resource is created. */
export interface LabState {
  id: string;
  /** The name of the bridge and of this machine's link to it. */
  bridge: string;
  /** The process that holds the bridge's network namespace. */
  network: LabProcess;
  /** `10.213.7` */
  prefix: string;
  nodes: LabNode[];
}

const file = (dir: string) => join(dir, "lab.json");

export function readState(dir: string): LabState | undefined {
  if (!existsSync(file(dir))) return undefined;
  return JSON.parse(readFileSync(file(dir), "utf8")) as LabState;
}

export function writeState(dir: string, state: LabState): void {
  mkdirSync(dir, { recursive: true });
  writeFileSync(`${file(dir)}.new`, `${JSON.stringify(state, undefined, 2)}\n`);
  renameSync(`${file(dir)}.new`, file(dir));
}

export function removeState(dir: string): void {
  rmSync(file(dir), { force: true });
}

/** The start time of a process, or undefined when there is none of that id. */
export function startTimeOf(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    return fields[0] === "Z" ? undefined : fields[19];
  } catch {
    return undefined;
  }
}

/** Whether a process of the lab, such as a node's init, is alive. */
export function isUp(process: LabProcess): boolean {
  return process.pid !== 0 && startTimeOf(process.pid) === process.startTime;
}

/** The ids of the processes whose command line or environment matches. */
export function processesWhere(file: "cmdline" | "environ", fits: (words: string[]) => boolean): number[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .filter((pid) => {
      try {
        return fits(readFileSync(`/proc/${pid}/${file}`, "utf8").split("\0"));
      } catch {
        return false;
      }
    });
}

/** Processes that create a host on this bridge, or are its init, including those that no state file names. */
export function hostProcesses(bridge: string): number[] {
  return processesWhere(
    "cmdline",
    (words) => words[1] === "host" && words[words.indexOf("--bridge") + 1] === bridge,
  );
}

/**
 * Processes that create the network of this bridge, or hold its namespace, including those that no state file names.
 */
export function networkProcesses(bridge: string): number[] {
  return processesWhere(
    "cmdline",
    (words) => words[1] === "network" && words[2] === "add" && words[3] === bridge,
  );
}
