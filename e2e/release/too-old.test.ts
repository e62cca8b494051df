// An operator skips 0.4.0, and installs this release manually on some nodes of a 0.3.0 cluster.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { requestWhoami } from "../../tools/src/demo/requests.ts";
import { root } from "../../tools/src/root.ts";
import { creel, docker } from "../src/clients/cli.ts";
import { ids, pidOf, runningTasks } from "../src/faults/faults.ts";
import { loadTestImages } from "../src/images/images.ts";
import { useLab } from "../src/lab/fixture.ts";
import { until } from "../src/wait.ts";
import { install, RELEASES, useRelease } from "./releases.ts";

const WAIT_MS = 120_000;
const wayUp = (nodes: string): RegExp =>
  new RegExp(`Creel on ${nodes} is older than 0.4.0.* client of 0.4.0`);

describe("nodes of 0.3.0 beside this release", function () {
  const previous = useRelease(RELEASES["0.3.0"]);
  this.timeout(900_000);
  const fixture = useLab({ nodes: 3, managers: 2, installation: previous });
  const run = (line: string, node = "node1") => docker(fixture.lab, node).ok(...line.split(" "));
  const refusal = async (...args: string[]) => (await creel(fixture.lab).fails(...args)).stderr;
  const containerOn = (node: string) => run("ps -q -f name=web", node);
  const containers = () => Promise.all(fixture.lab.nodes.map(({ name }) => containerOn(name)));
  let up: string[];
  let original: string[];

  async function assertServing(): Promise<void> {
    for (const { address } of fixture.lab.nodes)
      for (let i = 0; i < 6; i++) await requestWhoami(address, 8080);
  }

  before(async () => {
    await loadTestImages(fixture.lab);
    await run("service create -q --name web --mode global -p 8080:8080 whoami");
    const file = join(fixture.lab.dir, "compose.yaml");
    writeFileSync(file, "services: {app: {image: whoami}}");
    up = ["up", "-d", "-p", "shop", "-f", file];
    original = await containers();
  });

  async function assertClientRefuses(): Promise<void> {
    for (const args of [up, ["service", "logs", "web"], ["service", "restart", "web"]])
      assert.match(await refusal(...args), wayUp("node1"));
  }

  /** Either manager may win an election, so the old one is restarted until it has lost. */
  async function assertOldManagerStops(): Promise<void> {
    const { lab } = fixture;
    lab.install("node1", root);
    const restart = (node: string) => lab.exec(node, ["kill", String(pidOf(lab, node, "creeld"))]);
    restart("node1");
    await until(
      "the old manager stops",
      async () => {
        if (/upgrade this manager/.test(readFileSync(join(lab.dir, "node2/creeld.log"), "utf8"))) return true;
        if ((await run("node inspect -f {{.ManagerStatus.Leader}} node2")) === "true") restart("node2");
        return false;
      },
      WAIT_MS,
    );
    await assertServing();
  }

  async function assertOldWorkerIsReported(): Promise<void> {
    await install(fixture.lab, "node2", root, "creeld");
    await until(
      "status names the worker",
      async () => wayUp("node3").test((await creel(fixture.lab).run(["status"])).stdout),
      WAIT_MS,
    );
    assert.match(await refusal(...up), wayUp("node3"));
    await assert.rejects(run("service update -d --force web"), wayUp("node3"));
    await assert.rejects(run("node promote node3"), wayUp("node3"));
    assert.deepEqual(await containers(), original);
    await assertServing();
  }

  async function assertOldWorkerRestartsItsTask(): Promise<void> {
    const running = async () => ids(await runningTasks(fixture.lab, "node1", "web"));
    const before = await running();
    await run(`kill ${await containerOn("node3")}`, "node3");
    await until("a new task runs", async () => (await running()).some((id) => !before.includes(id)), WAIT_MS);
    assert.notEqual(await containerOn("node3"), "");
  }

  async function assertUpgradeEndsRefusals(): Promise<void> {
    const { lab } = fixture;
    await install(lab, "node3", root, "creeld");
    await until(
      "status is clear",
      async () => !wayUp("node3").test((await creel(lab).run(["status"])).stdout),
    );
    await assertServing();
    await creel(lab).ok(...up);
  }

  it("are refused with the way to upgrade, and keep serving", async () => {
    await assertClientRefuses();
    await assertOldManagerStops();
    await assertOldWorkerIsReported();
    await assertOldWorkerRestartsItsTask();
    await assertUpgradeEndsRefusals();
  });
});
