// One node for all suites of a mocha process, emptied after each. A suite that needs flags, or changes the host, takes `useLab`.
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../tools/src/lab/lab.ts";
import { removeContainers } from "./cleanup.ts";
import { createCluster, leaveCluster } from "./cluster-setup.ts";
import { type Fixture, startLab, type TemporaryLab } from "./fixture.ts";
import { findLeaks } from "./host-leaks.ts";
import { hostProcesses } from "./processes.ts";
import { until } from "./wait.ts";

const filters = (name: string, value: string): string =>
  `filters=${encodeURIComponent(JSON.stringify({ [name]: [value] }))}`;
const PRUNES = [
  `/volumes/prune?${filters("all", "true")}`,
  "/networks/prune",
  "/build/prune?all=1",
  `/images/prune?${filters("dangling", "false")}`,
];

/** The lab between two suites. */
let idle: TemporaryLab | undefined;

async function removeIdle(): Promise<void> {
  const lab = idle;
  idle = undefined;
  await lab?.remove();
}

/** Removes what a suite has created, and returns whether the node is as empty as a new one. */
async function reset(lab: Lab, ownFiles: string[]): Promise<boolean> {
  const rest = lab.rest("node1");
  await leaveCluster(lab);
  await until("the containers are removed", () => removeContainers(lab).then(() => true));
  // Servers that the suite has started on the host.
  for (const { inside, command } of hostProcesses(lab, "node1"))
    if (!/creel(d|-engine|-shim|-proxy)/.test(command)) lab.exec("node1", ["kill", "-9", String(inside)]);
  for (const path of PRUNES) await rest.post(path);
  for (const name of readdirSync(lab.dir))
    if (!ownFiles.includes(name)) rmSync(join(lab.dir, name), { recursive: true });
  // Undoes takeOffline().
  const gateway = lab.node("node1").address.replace(/\d+$/, "1");
  lab.exec("node1", ["ip", "route", "replace", "default", "via", gateway]);
  // Such as the cgroup of a --cgroup-parent, which the next suite would take for its own leak.
  if ((await findLeaks(lab, "node1")).length > 0) return false;
  const usage = await rest.get<Record<string, unknown[] | null>>("/system/df");
  return ["Containers", "Images", "Volumes", "BuildCache"].every((kind) => !usage[kind]?.length);
}

const rootOf = (suite: Mocha.Suite): Mocha.Suite => (suite.parent ? rootOf(suite.parent) : suite);
const hasFailed = (suite: Mocha.Suite): boolean =>
  suite.tests.some((test) => test.isFailed()) || suite.suites.some(hasFailed);

/** An empty node that is in no cluster. */
export function useSharedEngine(): Fixture {
  const fixture = {} as Fixture;
  let taken: TemporaryLab | undefined;
  let ownFiles: string[] = [];
  before(async function () {
    if (idle === undefined) rootOf(this.runnable().parent!).afterAll(removeIdle);
    taken = idle ?? (await startLab({ nodes: 1, join: false }));
    idle = undefined;
    fixture.lab = taken.lab;
    ownFiles = readdirSync(taken.lab.dir);
  });
  after(async function () {
    if (taken === undefined) return;
    const isReusable = !hasFailed(this.runnable().parent!) && process.env.CREEL_KEEP === undefined;
    try {
      if (isReusable && (await reset(taken.lab, ownFiles))) idle = taken;
    } finally {
      if (idle !== taken) await taken.remove();
    }
  });
  return fixture;
}

/** A new cluster of one node. */
export function useSharedCluster(): Fixture {
  const fixture = useSharedEngine();
  before(() => createCluster(fixture.lab));
  return fixture;
}
