import assert from "node:assert/strict";
import { creel } from "../../src/clients/cli.ts";
import { leader, nodesBy, processIds, Traffic } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { replicasAnswer } from "../../src/lab/cluster-setup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

const ROUNDS = process.env.CREEL_TEST_LONG === undefined ? 1 : 20;
const PORT = 8080;
const REPLICAS = 4;

describe("the retirement of the leader", function () {
  this.timeout(120_000 + ROUNDS * 120_000);
  const fixture = useLab({ nodes: 4, managers: 3 });

  async function joinAsWorker(node: string, manager: string): Promise<void> {
    const { lab } = fixture;
    const token = await creel(lab, manager).ok("swarm", "join-token", "-q", "worker");
    const addresses = ["--advertise-addr", lab.node(node).address, `${lab.node(manager).address}:2377`];
    await creel(lab, node).ok("swarm", "leave", "--force");
    await creel(lab, node).ok("swarm", "join", "--token", token, ...addresses);
    await until(
      `${node} is ready`,
      async () => (await nodesBy(lab, manager)).get(node)?.Status.State === "ready",
    );
  }

  it(`loses no request, and stops no task of another node (${ROUNDS} in a row)`, async () => {
    const { lab } = fixture;
    await loadTestImages(lab);
    await creel(lab, "node1").ok(
      "service",
      "create",
      "-q",
      "--name",
      "web",
      "--replicas",
      `${REPLICAS}`,
      "-p",
      `${PORT}:8080`,
      "whoami",
    );
    let via = "node1";
    for (let round = 1; round <= ROUNDS; round++) {
      await replicasAnswer(lab, PORT, REPLICAS);
      const retiring = await until("a leader", () => leader(lab, via));
      const others = lab.nodes.filter(({ name }) => name !== retiring);
      const nodes = await nodesBy(lab, via);
      via = others.find(({ name }) => nodes.get(name)?.ManagerStatus)?.name ?? "";
      const processes = async () =>
        (await Promise.all(others.map(({ name }) => processIds(lab, name)))).flatMap((each) =>
          [...each].map(String),
        );
      const before = await processes();

      const traffic = new Traffic(others, PORT, 50);
      const { code, stdout, stderr } = await creel(lab, via)
        .run(["node", "retire", "-y", retiring], { timeout: 120_000 })
        .finally(() => traffic.stop());
      assert.equal(code, 0, `round ${round}: ${stdout}${stderr}`);
      assert.match(stdout, /Making node\d a manager\n[\s\S]*is retired/);
      assert.deepEqual(traffic.failures, [], `round ${round}`);
      const after = await processes();
      assert.deepEqual(
        before.filter((each) => !after.includes(each)),
        [],
        `round ${round}: tasks have stopped`,
      );
      await joinAsWorker(retiring, via);
    }
  });
});
