import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { docker } from "../../src/clients/cli.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { NodeDockerd } from "../../src/servers/dockerd.ts";
import { DIFFERENCES } from "./swarm-parity/differences.ts";
import { IMAGE, jobs, NETWORK, names, ports, updates } from "./swarm-parity/scenarios.ts";
import { Side } from "./swarm-parity/side.ts";

describe("the same commands under Swarm and under Creel", function () {
  this.timeout(1_800_000);
  let dockerd: NodeDockerd;
  after(() => dockerd?.stop());
  const fixture = useLab({ nodes: 2, join: false });
  const clients = () => [dockerd.cli, docker(fixture.lab, "node1")];
  before(async () => {
    const { lab } = fixture;
    takeOffline(lab);
    const image = await busyboxImage(IMAGE);
    await loadEverywhere(lab, [image]);
    dockerd = await new NodeDockerd(lab, "node2").start(image);
    await dockerd.ok("swarm", "init", `--advertise-addr=${lab.node("node2").address}`);
    await docker(lab, "node1").ok("swarm", "init", `--advertise-addr=${lab.node("node1").address}`);
    for (const cli of clients()) await cli.ok("network", "create", "-d", "overlay", NETWORK);
  });

  for (const [name, scenario] of Object.entries({ updates, ports, jobs, names }))
    it(`differ in ${name} exactly as the manual says`, async () => {
      const sides = clients().map((cli) => new Side(cli));
      const runs = sides.map(scenario);
      await Promise.allSettled(runs);
      await Promise.all(runs);
      const [swarm, creel] = sides.map(({ observed }) => observed) as [
        Map<string, string>,
        Map<string, string>,
      ];
      const found = [...swarm].flatMap(([fact, value]) =>
        value === creel.get(fact) ? [] : [[fact, value, creel.get(fact)]],
      );
      const known = Object.values(DIFFERENCES)
        .flat()
        .filter(([fact]) => swarm.has(fact));
      assert.deepEqual(found.sort(), known.sort());
    });

  it("have a row in the manual for each difference", () => {
    const page = readFileSync(join(root, "docs/migrate/docker-swarm.md"), "utf8");
    for (const topic of Object.keys(DIFFERENCES)) assert.ok(page.includes(`\n| ${topic} | `), topic);
  });
});
