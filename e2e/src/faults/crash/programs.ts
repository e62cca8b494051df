import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import type { Lab } from "../../../../tools/src/lab/lab.ts";

/** The kinds of programs that tests kill. */
export type ProgramKind = "creeld" | "engine" | "shim";

/** A process of a host, by its id on this machine. */
export interface Program {
  pid: number;
  kind: ProgramKind;
  /** A shim's container, found by its open log. The zygote and helpers of shims have none. */
  container?: string;
}

function kindOf(command: string): ProgramKind | undefined {
  if (command.startsWith("creel-shim")) return "shim";
  if (/^\S*creel-engine\0/.test(command)) return "engine";
  return /bin\/creeld|daemon\/src\/main|creeld\/main/.test(command) ? "creeld" : undefined;
}

export function containerOf(pid: string): string | undefined {
  for (const fd of readdirSync(`/proc/${pid}/fd`)) {
    const log = /\/containers\/([0-9a-f]{64})\/.*log/.exec(readlinkSync(`/proc/${pid}/fd/${fd}`));
    if (log) return log[1];
  }
  return undefined;
}

/** The daemon, engine and shims that run on a host. */
export function programsOf(lab: Lab, node: string): Program[] {
  const init = lab.node(node).pid;
  const host = readlinkSync(`/proc/${init}/ns/pid`);
  const found: Program[] = [];
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    try {
      const kind = kindOf(readFileSync(`/proc/${pid}/cmdline`, "utf8"));
      if (kind === undefined || Number(pid) === init) continue;
      if (readlinkSync(`/proc/${pid}/ns/pid`) !== host) continue;
      found.push({ pid: Number(pid), kind, ...(kind === "shim" && { container: containerOf(pid) }) });
    } catch {
      // the process has exited
    }
  }
  return found;
}
