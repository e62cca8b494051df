import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { requestWhoami } from "../../../tools/src/demo/requests.ts";
import { dataRoot, shutDown } from "../../acceptance/machines.ts";
import { docker } from "../../src/clients/cli.ts";
import { nodeState, nodesBy, processIds, Traffic } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { removeServices } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { ask, everywhere } from "../../src/sites/sites.ts";
import { DEADLINE_MS, until } from "../../src/wait.ts";

const SITE = "http://web.internal/";
const ROUTE = ["hosts=web.internal", "https=off", "port=8080"].map((label) => `--label=creel.http.${label}`);

describe("reboots", function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 2, managers: 1 });
  const create = (name: string, ...options: string[]) =>
    docker(fixture.lab).ok(
      "service",
      "create",
      "-q",
      `--name=${name}`,
      "--update-monitor=1ms",
      ...options,
      "whoami",
    );
  const servicesOn = async (node: string) =>
    [...(await processIds(fixture.lab, node)).keys()].map((name) => name.slice(1).split(".")[0]);
  const boot = async (node: string) => {
    await fixture.lab.restart(node);
    for (const { name } of fixture.lab.nodes) await nodeState(fixture.lab, "node1", name, "ready");
  };

  before(() => loadTestImages(fixture.lab));
  afterEach(() => removeServices(fixture.lab));

  for (const [title, node, other, signal] of [
    ["of a worker", "node2", "node1", "SIGPWR"],
    ["of a worker whose creeld was stopped first [long]", "node2", "node1", "SIGTERM"],
    ["of the only manager [long]", "node1", "node2", "SIGPWR"],
  ] as const)
    it(`cost no request through another node: ${title}`, async () => {
      const { lab } = fixture;
      await create("web", "--replicas=2", "--publish=8080:8080");
      assert.deepEqual(await servicesOn(node), ["web"]);
      await until("the port is open", () => requestWhoami(lab.node(other).address, 8080));
      const traffic = new Traffic([lab.node(other)], 8080, 100, DEADLINE_MS);
      try {
        await shutDown(lab, node, signal);
        assert.deepEqual(await servicesOn(other), ["web", "web"]);
        if (other === "node1") assert.equal((await nodesBy(lab, other)).get(node)?.Status.State, "down");
        await delay(2_000);
      } finally {
        await traffic.stop();
        await boot(node);
      }
      assert.deepEqual(traffic.failures, []);
    });

  it("without a leader bring back routes and stateless tasks, but no writer of a volume", async () => {
    const { lab } = fixture;
    const { address } = lab.node("node2");
    const there = "--constraint=node.hostname==node2";
    await Promise.all([
      create("web", there, "--publish=8080:8080", ...ROUTE),
      create("db", there, "--mount=src=data,dst=/data"),
    ]);
    await everywhere(lab, SITE, 200);
    await lab.kill("node1");
    await shutDown(lab, "node2");
    assert.ok(!readFileSync(join(dataRoot(lab, "node2"), "swarm/assignments")).includes("web.internal"));
    try {
      await lab.restart("node2");
      await until("the site is back", async () => (await ask(address, SITE)).status === 200);
      await until("its port is back", () => requestWhoami(address, 8080));
      assert.deepEqual(await servicesOn("node2"), ["web"]);
    } finally {
      await boot("node1");
    }
    await until("the database is back", async () => (await servicesOn("node2")).join() === "db,web");
    await everywhere(lab, SITE, 200);
  });
});
