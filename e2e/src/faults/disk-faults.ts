// Late disks, late addresses and power cuts, in a lab whose nodes have their own disks. The acceptance suite uses these too.
import assert from "node:assert/strict";
import { globSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { NodeDisk } from "../../../tools/src/lab/node-disk.ts";
import { Project } from "../clients/project.ts";
import { takeOffline } from "../lab/offline.ts";
import { until } from "../wait.ts";
import { runningTasks } from "./faults.ts";

/** An idle compose service. */
export const SLEEPER = {
  image: "busybox",
  pull_policy: "never",
  command: "sleep 99999",
  init: true,
  restart: "always",
};

interface Problem {
  Kind: string;
  Summary: string;
  Causes: string[];
}

/** Runs a command on a node, which must succeed. */
export function onNode(lab: Lab, node: string, ...command: string[]): string {
  const { code, stdout, stderr } = lab.exec(node, command);
  assert.equal(code, 0, stderr);
  return stdout.trim();
}

/** Waits until `status` has a problem of this kind, and returns its text. */
export function problemOf(lab: Lab, via: string, kind: string): Promise<string> {
  return until(
    `status reports ${kind}`,
    async () => {
      const { Problems } = await lab.rest(via).get<{ Problems: Problem[] }>("/creel/status");
      const found = Problems.find(({ Kind }) => Kind === kind);
      return found && [found.Summary, ...found.Causes].join("\n");
    },
    180_000,
    1_000,
  );
}

/** Waits for a standby copy of the current content. */
export async function standbyRefreshed(lab: Lab, via: string, name: string): Promise<void> {
  const now = Date.now();
  await until(
    `a new standby copy of ${name}`,
    async () => {
      const volumes = await lab.rest(via).get<{ Name: string; Standby?: { At: string } }[]>("/creel/volumes");
      return volumes.some(({ Name, Standby }) => Name === name && Date.parse(Standby?.At ?? "") > now);
    },
    180_000,
    1_000,
  );
}

/** Boots a node that has lost power. Its data root is mounted only after creeld has refused to work without it. */
export async function bootWithLateDataRoot(lab: Lab, node: string): Promise<void> {
  const disk = lab.disk(node);
  await lab.powerOn(node);
  takeOffline(lab);
  await until("creeld says what it waits for", () =>
    lab
      .rest(node)
      .get("/info")
      .then(
        // Fail at once: further waiting cannot undo the start.
        () => assert.fail("creeld has started without its disk"),
        (error: Error) => error.message.includes(`disk at ${disk.mountPoint} is not mounted`),
      ),
  );
  assert.deepEqual(readdirSync(disk.mountPoint), []);
  disk.mount();
  onNode(lab, node, ...disk.mountCommand);
  await lab.ready(node);
}

/** Reboots one of several managers. Its address appears only after creeld has found it missing. */
export async function rebootWithLateAddress(lab: Lab, node: string): Promise<void> {
  const address = [`${lab.node(node).address}/24`, "dev", "eth0"];
  const swarm = async (): Promise<{ ControlAvailable: boolean; LocalNodeState: string }> =>
    (await lab.rest(node).get<{ Swarm: { ControlAvailable: boolean; LocalNodeState: string } }>("/info"))
      .Swarm;
  await lab.kill(node);
  await lab.powerOn(node);
  onNode(lab, node, "ip", "addr", "del", ...address);
  await until("it starts as a worker", async () => (await swarm()).LocalNodeState === "active");
  assert.equal((await swarm()).ControlAvailable, false);
  onNode(lab, node, "ip", "addr", "add", ...address);
  await until("it becomes a manager again", async () => (await swarm()).ControlAvailable);
}

/** A service with a standby copy keeps a file on a data disk, which is not mounted after the node's reboot. */
export async function lateDataDisk(
  lab: Lab,
  via: string,
  node: string,
  reboot: () => Promise<void>,
): Promise<void> {
  const disk = new NodeDisk(join(lab.dir, `mnt-${Date.now()}`)).format(64);
  const path = join(disk.mountPoint, "db");
  onNode(lab, node, ...disk.mountCommand);
  onNode(lab, node, "sh", "-c", `mkdir ${path}; echo first > ${path}/table`);
  const db = {
    ...SLEEPER,
    volumes: [`${path}:/data`],
    deploy: { labels: { "creel.standby": "10s", "creel.backup": "false" } },
  };
  const project = new Project(lab, "late").write({ "compose.yaml": JSON.stringify({ services: { db } }) });
  project.node = via;
  await project.ok("up", "--probation=1s");
  const copies = (): string => {
    const files = globSync(`${lab.dir}/node*/data/backups/standby/*/*/0/_data/table`);
    return [...new Set(files.map((file) => readFileSync(file, "utf8").trim()))].join();
  };
  await until("the first standby copy", async () => copies() === "first");
  onNode(lab, node, "sh", "-c", `echo rows > ${path}/table; sync ${path}/table`);
  // The first generation is removed once the managers have recorded the next.
  await until("the next one", async () => copies() === "rows");

  await reboot();
  assert.match(await problemOf(lab, via, "disk-failed"), /is not mounted: mount .*creel volume adopt/);
  // longer than the interval of the copy
  await delay(12_000);
  assert.deepEqual(await runningTasks(lab, via, "late_db"), []);
  assert.deepEqual(readdirSync(disk.mountPoint), []);
  assert.equal(copies(), "rows");

  onNode(lab, node, ...disk.mountCommand);
  await until(
    "the service starts by itself",
    async () => (await runningTasks(lab, via, "late_db")).length === 1,
  );
  assert.equal(await project.sh("db", "cat /data/table"), "rows");
  await project.ok("down", "-v", "--force");
}

/** The node loses power right after the first deployment of a writable directory. */
export async function powerCutAfterFirstUp(
  lab: Lab,
  via: string,
  node: string,
  crash: () => Promise<void>,
): Promise<void> {
  const app = {
    ...SLEEPER,
    volumes: ["./conf:/conf"],
    deploy: { placement: { constraints: [`node.hostname==${node}`] } },
  };
  const files = { "compose.yaml": JSON.stringify({ services: { app } }), "conf/site.conf": "one" };
  const project = new Project(lab, "fresh").write(files);
  project.node = via;
  await project.ok("up", "--probation=0s");
  // This commits the journal, as ext4 does every five seconds. The content of unsynced files follows much later.
  onNode(lab, node, "sync", lab.disk(node).mountPoint);
  await crash();
  assert.equal(
    await until(
      "the service runs",
      () => project.sh("app", "echo is $(cat /conf/site.conf)"),
      180_000,
      2_000,
    ),
    "is one",
  );
  // The reboot has removed the mount that hid the project's directory on the node.
  new Project(lab, "fresh").write({ "conf/site.conf": "two" });
  await project.ok("up", "--probation=0s");
  assert.equal(await project.sh("app", "cat /conf/site.conf"), "two");
  await project.ok("down", "--all-volumes", "--force");
}
