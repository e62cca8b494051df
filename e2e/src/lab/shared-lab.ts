// One lab of each size for all suites of a mocha process, emptied after each. A suite that needs flags, or changes
// the host, uses `useLab`.
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { findLeaks } from "../inspect/host-leaks.ts";
import { hostProcesses } from "../inspect/processes.ts";
import { until } from "../wait.ts";
import { removeContainers } from "./cleanup.ts";
import { leaveCluster } from "./cluster-setup.ts";
import { type Fixture, startLab, type TemporaryLab } from "./temporary-lab.ts";

const filters = (name: string, value: string): string =>
  `filters=${encodeURIComponent(JSON.stringify({ [name]: [value] }))}`;
const PRUNES = [
  `/volumes/prune?${filters("all", "true")}`,
  "/networks/prune",
  "/build/prune?all=1",
  `/images/prune?${filters("dangling", "false")}`,
];
/** Deleting the layers of many files can take minutes on a busy disk. */
const PRUNE_TIMEOUT_MS = 500_000;

/** Labs that no suite is using, by their number of nodes. */
const idle = new Map<number, TemporaryLab>();

async function removeIdle(): Promise<void> {
  const labs = [...idle.values()];
  idle.clear();
  await Promise.all(labs.map((lab) => lab.remove()));
}

/** Removes what a suite has created, and returns whether the lab is as empty as a new one. */
async function reset(lab: Lab, ownFiles: string[]): Promise<boolean> {
  await leaveCluster(lab);
  await until("the containers are removed", () => removeContainers(lab).then(() => true));
  const areEmpty = await Promise.all(lab.nodes.map(({ name }) => resetNode(lab, name)));
  for (const name of readdirSync(lab.dir))
    if (!ownFiles.includes(name)) rmSync(join(lab.dir, name), { recursive: true });
  return areEmpty.every(Boolean);
}

async function resetNode(lab: Lab, node: string): Promise<boolean> {
  const rest = lab.rest(node);
  // Kill the servers that the suite has started on the host.
  for (const { inside, command } of hostProcesses(lab, node))
    if (!/creel(d|-engine|-shim|-proxy)/.test(command)) lab.exec(node, ["kill", "-9", String(inside)]);
  for (const path of PRUNES) await rest.call("POST", path, undefined, PRUNE_TIMEOUT_MS);
  // Undoes setResolvConf().
  lab.exec(node, ["umount", "/etc/resolv.conf"]);
  // Undoes takeOffline().
  const gateway = lab.node(node).address.replace(/\d+$/, "1");
  lab.exec(node, ["ip", "route", "replace", "default", "via", gateway]);
  // A leftover, such as the cgroup of a --cgroup-parent, would be reported as a leak of the next suite.
  if ((await findLeaks(lab, node)).length > 0) return false;
  const usage = await rest.get<Record<string, unknown[] | null>>("/system/df");
  return ["Containers", "Images", "Volumes", "BuildCache"].every((kind) => !usage[kind]?.length);
}

const rootOf = (suite: Mocha.Suite): Mocha.Suite => (suite.parent ? rootOf(suite.parent) : suite);
const hasFailed = (suite: Mocha.Suite): boolean =>
  suite.tests.some((test) => test.isFailed()) || suite.suites.some(hasFailed);

/** Empty nodes, which form a new cluster unless `managers` is 0. */
export function useSharedLab(nodes: number, managers: number): Fixture {
  const fixture = {} as Fixture;
  let taken: TemporaryLab | undefined;
  let ownFiles: string[] = [];
  before(async function () {
    if (idle.size === 0) rootOf(this.runnable().parent!).afterAll(removeIdle);
    taken = idle.get(nodes) ?? (await startLab({ nodes, join: false }));
    idle.delete(nodes);
    fixture.lab = taken.lab;
    ownFiles = readdirSync(taken.lab.dir);
    if (managers > 0) await taken.lab.formCluster(managers);
  });
  after(async function () {
    if (taken === undefined) return;
    const isReusable =
      !hasFailed(this.runnable().parent!) && process.env.CREEL_KEEP === undefined && !idle.has(nodes);
    try {
      if (isReusable && (await reset(taken.lab, ownFiles))) idle.set(nodes, taken);
    } finally {
      if (idle.get(nodes) !== taken) await taken.remove();
    }
  });
  return fixture;
}

/** An empty node that is in no cluster. */
export const useSharedEngine = (): Fixture => useSharedLab(1, 0);

/** A new cluster of one node. */
export const useSharedCluster = (): Fixture => useSharedLab(1, 1);
