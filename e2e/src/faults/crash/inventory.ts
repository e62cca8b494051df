import { readdirSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Lab } from "../../../../tools/src/lab/lab.ts";

/**
 * Folders below the data and exec roots that contain the engine's resources, with the depth to which they are listed.
 */
const FOLDERS: [string, number][] = [
  ["data/containers", 1],
  ["data/overlay2", 2],
  ["data/content", 2],
  ["data/networks", 1],
  ["data/volumes", 1],
  ["run/containers", 2],
  ["run/net", 2],
  ["run/streams", 1],
];

function entries(dir: string, depth: number, prefix: string): string[] {
  let names: string[];
  try {
    names = readdirSync(dir);
  } catch {
    return [];
  }
  return names.flatMap((name) => {
    const path = `${prefix}/${name}`;
    return depth === 1 ? [path] : [path, ...entries(join(dir, name), depth - 1, path)];
  });
}

function parentOf(pid: string): string {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  return stat.slice(stat.lastIndexOf(")") + 2).split(" ")[1]!;
}

/** The programs of all processes below a host's init, in any namespace. */
function processes(init: number): string[] {
  const parents = new Map<string, string>();
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    try {
      parents.set(pid, parentOf(pid));
    } catch {
      // the process has exited
    }
  }
  const below = (pid: string | undefined): boolean =>
    pid !== undefined && (pid === String(init) || below(parents.get(pid)));
  return [...parents.keys()]
    .filter((pid) => below(pid))
    .flatMap((pid) => {
      try {
        return [`process ${readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0")[0]}`];
      } catch {
        return [];
      }
    });
}

/**
 * Lists everything on a host that could be left behind: files below the engine's roots, mounts, interfaces and
 * processes. Two inventories of a host are equal if nothing was added or lost.
 */
export function inventory(lab: Lab, node: string): string[] {
  const { pid } = lab.node(node);
  const home = join(lab.dir, node);
  const mounts = readFileSync(`/proc/${pid}/mountinfo`, "utf8").trimEnd().split("\n");
  // A host inherits the mounts of tests that run beside it, and loses them when those end.
  const isOwn = (point: string) => point.startsWith(lab.dir) || !point.startsWith(`${tmpdir()}/`);
  const devices = readFileSync(`/proc/${pid}/net/dev`, "utf8").trimEnd().split("\n").slice(2);
  return [
    ...FOLDERS.flatMap(([dir, depth]) => entries(join(home, dir), depth, dir)),
    ...mounts
      .map((line) => line.split(" ")[4]!)
      .filter(isOwn)
      .map((point) => `mount ${point}`),
    ...devices.map((line) => `interface ${line.split(":")[0].trim()}`),
    ...processes(pid),
  ].sort();
}
