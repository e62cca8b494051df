import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { creel, docker } from "../src/clients/cli.ts";
import { raw } from "../src/clients/raw.ts";
import { loadTestImages } from "../src/images/images.ts";
import { nodesReady, restartLostNodes } from "../src/lab/cluster-setup.ts";
import { useLab } from "../src/lab/fixture.ts";
import { until } from "../src/wait.ts";

describe("one fault", () => {
  const fixture = useLab({ nodes: 2, managers: 2 });
  before(() => loadTestImages(fixture.lab));
  const on = (node: string) => docker(fixture.lab, node);
  const create = (name: string, ...flags: string[]) =>
    on("node1").ok("service", "create", "-d", "--name", name, "--restart-delay", "100ms", ...flags, "whoami");
  const runs = (name: string, count: number) =>
    until(`${name} runs`, async () => {
      const replicas = await on("node1").ok(
        "service",
        "ls",
        "-f",
        `name=${name}`,
        "--format",
        "{{.Replicas}}",
      );
      return replicas === `${count}/${count}`;
    });

  it("a network that a node cannot create affects only the tasks that need it there", async () => {
    await on("node2").ok("network", "create", "shop_default");
    const local = await on("node2").ok("network", "inspect", "-f", "{{.Id}}", "shop_default");
    const overlay = await on("node1").ok(
      "network",
      "create",
      "-d",
      "overlay",
      "--attachable",
      "shop_default",
    );
    const onNode2 = ["--constraint", "node.hostname==node2"];
    await create("pinned", "--network", overlay, ...onNode2);
    await create("free", "--network", overlay, "--replicas", "2");
    await create("other", ...onNode2);
    await runs("other", 1);
    await runs("free", 2);
    const cause = /network shop_default cannot be set up on this node: .*already exists/;
    await until("why names the cause", async () =>
      cause.test((await creel(fixture.lab).run(["why", "service", "pinned"])).stdout),
    );
    assert.match((await on("node2").fails("run", "--rm", "--network", overlay, "whoami")).stderr, cause);
    const log = readFileSync(join(fixture.lab.dir, "node2/creeld.log"), "utf8");
    assert.doesNotMatch(log, /could not apply assignments/);

    await on("node2").ok("network", "rm", local);
    await runs("pinned", 1);
    const lookUp = ["run", "--rm", "--network", overlay, "busybox", "nslookup", "-type=a", "tasks.free"];
    assert.match(await on("node2").ok(...lookUp), /(Address: 10\..*){2}/s);
    await on("node1").ok("service", "rm", "pinned", "free", "other");
  });

  it("150,000 replicas by a typo leave the nodes time for other services, and for their removal", async () => {
    const onNode2 = ["--constraint", "node.hostname==node2"];
    const containers = async () =>
      (await on("node2").ok("ps", "-aq", "-f", "name=typo")).match(/\w+/g)?.length ?? 0;
    await create("typo", "--replicas", "150000", ...onNode2);
    await until("the first ones exist", async () => (await containers()) > 0);
    await create("beside", ...onNode2);
    await runs("beside", 1);
    assert.match(await creel(fixture.lab).ok("why", "typo"), /typo: \d+ of 150000 tasks? running/);
    await on("node1").ok("service", "rm", "typo", "beside");
    await until("they are gone", async () => (await containers()) === 0, 120_000);
    assert.doesNotMatch(
      readFileSync(join(fixture.lab.dir, "node2/creeld.log"), "utf8"),
      /has not (answered|responded)/,
    );
  });

  it("a manager that starts or is cut off does not say that a network does not exist", async () => {
    const { lab } = fixture;
    const status = async (path: string) => (await raw(lab.socket("node2"), "GET", path)).status;
    await on("node1").ok("network", "create", "-d", "overlay", "known");
    assert.deepEqual([await status("/networks/known"), await status("/networks/unknown")], [200, 404]);
    await lab.kill("node1");
    await lab.restart("node2");
    const paths = ["known", "unknown", "bridge", "unknown?scope=local"].map((name) => `/networks/${name}`);
    assert.deepEqual(await Promise.all(paths.map(status)), [200, 503, 200, 404]);
    await restartLostNodes(lab);
    await nodesReady(lab);
  });
});
