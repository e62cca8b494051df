import { existsSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

/** Mount points of all cgroup hierarchies, v1 and v2. */
function hierarchies(types: string[] = ["cgroup", "cgroup2"]): string[] {
  return readFileSync("/proc/self/mounts", "utf8")
    .split("\n")
    .map((line) => line.split(" "))
    .filter((fields) => types.includes(fields[2]!))
    .map((fields) => fields[1]!);
}

/** The mount point of cgroup v2, which a machine with cgroup v1 may have too. */
export const unifiedHierarchy = (): string | undefined => hierarchies(["cgroup2"])[0];

/** The processes in a cgroup v2 and below it. */
export function processesInCgroup(name: string): number[] {
  const below = (path: string): number[] => {
    try {
      const own = readFileSync(join(path, "cgroup.procs"), "utf8").match(/^[1-9]\d*$/gm) ?? [];
      const children = readdirSync(path, { withFileTypes: true }).filter((entry) => entry.isDirectory());
      return [...own.map(Number), ...children.flatMap((child) => below(join(path, child.name)))];
    } catch {
      // the cgroup does not exist, or was removed in the meantime
      return [];
    }
  };
  const mount = unifiedHierarchy();
  return mount === undefined ? [] : below(join(mount, name));
}

function removeTree(path: string): boolean {
  let removed = true;
  for (const entry of readdirSync(path, { withFileTypes: true })) {
    if (entry.isDirectory()) removed = removeTree(join(path, entry.name)) && removed;
  }
  try {
    rmdirSync(path);
  } catch {
    return false;
  }
  return removed;
}

/** Thaws all processes of a cgroup: frozen ones do not exit when they are killed. */
export function thawCgroups(name: string): void {
  const thaw = (path: string) => {
    for (const [file, word] of [
      ["freezer.state", "THAWED"],
      ["cgroup.freeze", "0"],
    ] as const)
      if (existsSync(join(path, file))) writeFileSync(join(path, file), word);
    for (const entry of readdirSync(path, { withFileTypes: true }))
      if (entry.isDirectory()) thaw(join(path, entry.name));
  };
  for (const path of hierarchies().map((mount) => join(mount, name))) {
    try {
      if (existsSync(path)) thaw(path);
    } catch {
      // the cgroup was removed in the meantime
    }
  }
}

/** Removes a cgroup and its children in every hierarchy; waits for processes that are exiting. */
export async function removeCgroups(name: string): Promise<void> {
  const paths = hierarchies()
    .map((mount) => join(mount, name))
    .filter((path) => existsSync(path));
  for (let attempt = 0; attempt < 100; attempt++) {
    if (paths.every((path) => !existsSync(path) || removeTree(path))) return;
    await delay(50);
  }
  throw new Error(`cgroup ${name} is still in use after 5 s: a process of the lab is still in it`);
}
