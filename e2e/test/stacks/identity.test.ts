import assert from "node:assert/strict";
import { docker } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { killProgram, runningTasks } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { audit } from "../../src/inspect/audit.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { eventually, until } from "../../src/wait.ts";

/** Counts its runs in the container's own files. */
const SCRIPT = `trap exit TERM; echo >> /runs; echo "run $$(busybox wc -l < /runs) $$(cat /run/secrets/key)"; sleep 10000 & wait`;

describe("the identity of a replica", function () {
  this.timeout(600_000);
  const fixture = useLab({ nodes: 2, managers: 1 });
  let project: Project;
  before(async () => {
    takeOffline(fixture.lab);
    await loadTestImages(fixture.lab);
  });
  afterEach(async () => {
    await audit(fixture.lab);
    await project.ok("down", "-v", "--force");
  });

  async function deploy(name: string, options: object): Promise<void> {
    const db = {
      image: "busybox",
      pull_policy: "never",
      command: ["sh", "-c", SCRIPT],
      secrets: ["key"],
      ...options,
    };
    const file = { services: { db }, secrets: { key: { file: "key" } }, volumes: { data: {} } };
    project = new Project(fixture.lab, name).write({ "compose.yaml": JSON.stringify(file), key: "secret" });
    await project.ok("up");
  }

  it("includes its files after crashes and a power cut, while each task has a log of its own", async () => {
    const { lab } = fixture;
    await deploy("shop", { deploy: { placement: { constraints: ["node.hostname==node2"] } } });
    const [manager, worker] = [docker(lab), docker(lab, "node2")];
    const id = await worker.ok("ps", "-q");
    const [first] = await runningTasks(lab, "node1", "shop_db");
    const lines = (text: string): string[] => text.match(/run \d.*/g) ?? [];
    const runs = (count: number): string[] => Array.from({ length: count }, (_, i) => `run ${i + 1} secret`);
    const hasRun = (count: number): Promise<void> =>
      eventually(`run ${count}`, async () => {
        assert.deepEqual(lines(await manager.ok("service", "logs", "shop_db")), runs(count));
        assert.equal((await runningTasks(lab, "node1", "shop_db")).length, 1);
      });

    const follower = project.start("stack", "logs", "--follow");
    try {
      let followed = "";
      follower.stdout!.on("data", (data) => {
        followed += data;
      });
      await until("the log is followed", async () => followed.includes("run 1"));
      await worker.ok("kill", id);
      await hasRun(2);
      await eventually("both runs were followed", async () => assert.deepEqual(lines(followed), runs(2)));
    } finally {
      follower.kill();
    }
    assert.deepEqual(lines(await manager.ok("service", "logs", first!.ID)), runs(1));

    const name = await worker.ok("ps", "--format={{.Names}}");
    await worker.ok("kill", id);
    await until(
      "the next task has the container",
      async () => (await worker.ok("ps", "-a", "--format={{.Names}}")) !== name,
    );
    await killProgram(lab, "node2", "creeld");
    await hasRun(3);

    await lab.restart("node2");
    takeOffline(lab);
    await hasRun(4);
    assert.equal(await worker.ok("ps", "-aq"), id);

    await worker.ok("rm", "-f", id);
    await until("a new container runs", async () => !["", id].includes(await worker.ok("ps", "-q")));
  });

  it("includes its host name when its data moves", async () => {
    await deploy("blog", { volumes: ["data:/data"] });
    const target = (await docker(fixture.lab).ok("ps", "-q")) === "" ? "node1" : "node2";
    assert.equal(await project.sh("db", "hostname"), "blog-db-1");
    await project.ok("volume", "move", "blog_data", target);
    assert.equal(await until("it runs again", () => project.sh("db", "hostname")), "blog-db-1");
    assert.match(
      await project.ok("service", "inspect", "--pretty", "blog_db"),
      /host name: permanent \(keeps data in volume blog_data\)/,
    );
  });
});
