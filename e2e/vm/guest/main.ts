import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { suiteOf } from "./checks.ts";
import { checksIn, contains, type Group, type Item, type Machine } from "./suite.ts";
import { FILES, note, ok, run } from "./tools.ts";

/** Holds the name of the group that has rebooted the machine. */
const REBOOTED = "/var/lib/creel-check-rebooted";
/** The unit of this program powers the machine off when it exits. A drop-in prevents that during a reboot. */
const DROP_IN = "/run/systemd/system/creel-check.service.d";

// The checks install packages, load modules and fill the disk, so they run only in the machine that machine.ts boots.
if (!readFileSync("/proc/cmdline", "utf8").includes("systemd.unit=creel-check.target"))
  throw new Error("these checks are for a virtual machine: run e2e/test/vm.long.test.ts");

async function reboot(group: Group): Promise<never> {
  writeFileSync(REBOOTED, group.name);
  mkdirSync(DROP_IN);
  writeFileSync(`${DROP_IN}/reboot.conf`, "[Unit]\nSuccessAction=none\nFailureAction=none\n");
  await ok("systemctl", "daemon-reload");
  // The shutdown may kill systemctl before it exits.
  const { stderr } = await run("systemctl", "reboot");
  await delay(600_000);
  throw new Error(`the machine did not reboot: ${stderr}`);
}

/** Resets the machine right after the group's `before` hook, without flushing the page cache. */
async function losePowerAfter(group: Group): Promise<never> {
  writeFileSync(REBOOTED, group.name);
  await ok("sync");
  await group.before?.();
  writeFileSync("/proc/sysrq-trigger", "b");
  throw new Error("the machine was not reset");
}

/** Reports a failure under each of these names, with the end of the daemons' logs. */
async function fail(names: string[], error: unknown): Promise<void> {
  for (const name of names) {
    console.log(`not ok - ${name}`);
    note(String(error));
  }
  note((await run("journalctl", "--no-pager", "-o", "cat", "-u", "creeld", "-n", "20")).stdout);
  note((await run("tail", "-n", "20", "/var/lib/creel/engine.log")).stdout);
}

async function cleanUp(item: Item, hook: Group["after"]): Promise<void> {
  await hook?.().catch((error) => fail([`clean-up after ${item.name}`], error));
}

/** Runs a group. After a reboot, it skips everything up to the items of the group named `resumeAt`. */
async function runGroup(group: Group, resumeAt?: string): Promise<void> {
  try {
    if (resumeAt === undefined) {
      if (group.reboot === "without power") await losePowerAfter(group);
      await group.before?.();
      if (group.reboot) await reboot(group);
    }
    const resumed = group.items.findIndex((item) => resumeAt !== undefined && contains([item], resumeAt));
    for (const [index, item] of group.items.entries())
      if (index >= resumed) await runItem(group, item, index === resumed ? resumeAt : undefined);
  } finally {
    await cleanUp(group, group.after);
  }
}

async function runItem(parent: Group, item: Item, resumeAt?: string): Promise<void> {
  try {
    if (resumeAt === undefined) await parent.beforeEach?.();
    if ("items" in item) await runGroup(item, resumeAt);
    else {
      const started = Date.now();
      await item.check();
      console.log(`ok - ${item.name}`);
      note(`${Date.now() - started} ms`);
    }
  } catch (error) {
    const names = checksIn([item]).map(({ name }) => name);
    await fail(names, error);
  }
  await cleanUp(item, parent.afterEach);
}

if (!existsSync("/usr/bin/docker")) symlinkSync(`${FILES}/docker`, "/usr/bin/docker");
const machine = process.env.CREEL_VM_MACHINE as Machine;
const items = suiteOf(machine, JSON.parse(readFileSync(`${FILES}/selection.json`, "utf8")));
await runGroup({ name: machine, items }, existsSync(REBOOTED) ? readFileSync(REBOOTED, "utf8") : undefined);
