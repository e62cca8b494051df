import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { creel } from "../../src/clients/cli.ts";
import { nodeState, pidOf } from "../../src/faults/faults.ts";
import { restartLostNodes } from "../../src/lab/cluster-setup.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";
import { IDLE, useWorld, WAIT_MS } from "./world.ts";

describe("a build node", () => {
  const world = useWorld();
  const project = (stack: string, steps: string, more: object = {}): string[] => {
    world.write(`${stack}/Dockerfile`, `FROM base\n${steps}\n`);
    world.write(`${stack}/token`, "from the client");
    const web = { ...IDLE, image: undefined, build: { context: ".", secrets: ["token"], ...more } };
    return world.project(stack, { services: { web }, secrets: { token: { file: "./token" } } });
  };
  const cacheOf = async (node: string) =>
    JSON.stringify((await world.lab.rest(node).get<{ BuildCache: unknown }>("/system/df")).BuildCache);

  async function demoteBuildNode(): Promise<void> {
    // the loss of one of two managers would end the quorum
    await world.admin.ok("node", "demote", "node2");
    await until(
      "node2 is a worker",
      async () => (await world.admin.ok("info", "-f", "{{.Swarm.Managers}}")) === "1",
    );
  }

  beforeEach(() =>
    world.admin.ok("node", "update", "--label-add", "creel.build=true", "--availability", "pause", "node2"),
  );
  afterEach(() =>
    world.admin.ok("node", "update", "--label-rm", "creel.build", "--availability", "active", "node2"),
  );

  it("runs a deployer's builds within their role", async () => {
    const ci = await world.deployer("builder", "--stack", "built");
    const { code, stderr } = await ci.creel.run([
      "up",
      ...project("built", "RUN --mount=type=secret,id=token cat /run/secrets/token > /proof"),
    ]);
    assert.equal(code, 0, stderr);
    assert.match(stderr, /Building web on node2/);
    assert.doesNotMatch(stderr, /unavailable/);
    assert.equal(await world.sh("built_web", "cat /proof"), "from the client");
    assert.match(await cacheOf("node2"), /proof/);
    assert.doesNotMatch(await cacheOf("node1"), /proof/);
    const refused = await ci.creel.fails("up", ...project("built", "RUN true", { network: "host" }));
    assert.match(refused.stderr, /may not give a build/);
  });

  it("is skipped while it is frozen, and builds again afterwards [long]", async () => {
    await demoteBuildNode();
    const up = async (version: number): Promise<string> => {
      const args = ["up", ...project("frozen", `RUN echo ${version} > /version`)];
      const { code, stderr } = await creel(world.lab).run(args, { timeout: 2 * WAIT_MS });
      assert.equal(code, 0, stderr);
      return stderr;
    };
    const signal = (name: string) =>
      world.lab.exec("node2", ["kill", name, String(pidOf(world.lab, "node2", "creeld"))]);
    await up(1);
    // the manager closes its idle connection, so the next build needs a handshake
    await delay(35_000);
    signal("-STOP");
    try {
      assert.match(
        await up(2),
        /on node2.*building on the manager, because build node node2 is unavailable/s,
      );
    } finally {
      signal("-CONT");
    }
    await nodeState(world.lab, "node1", "node2", "ready");
    assert.match(await up(3), /Building web on node2(?!.*unavailable)/s);
  }).timeout(600_000);

  it("is replaced by the manager if it dies during a build [long]", async () => {
    await demoteBuildNode();
    const up = creel(world.lab).run(["up", ...project("lost", "RUN echo done > /started\nRUN sleep 15")], {
      timeout: 2 * WAIT_MS,
    });
    await until("the first step", async () => (await cacheOf("node2")).includes("/started"), WAIT_MS);
    await world.lab.kill("node2");
    try {
      const { code, stderr } = await up;
      assert.equal(code, 0, stderr);
      assert.match(stderr, /building on the manager, because build node node2 is unavailable/);
      assert.equal(await world.sh("lost_web", "cat /started"), "done");
    } finally {
      await restartLostNodes(world.lab);
      takeOffline(world.lab);
    }
  });
});
