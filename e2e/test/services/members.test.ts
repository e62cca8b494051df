import assert from "node:assert/strict";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { creel, docker } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { addUser } from "../../src/clients/users.ts";
import {
  type ClusterTask,
  ids,
  nodesBy,
  note,
  runningTasks,
  seconds,
  timed,
} from "../../src/faults/faults.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const PORT = 8080;
/** A member gets healthy only when it finds all three by their names. It serves its name, and notes its starts. */
const PROGRAM = [
  "for n in 1 2 3; do until nslookup -type=a db-$n. >/dev/null 2>&1; do sleep 0.2; done; done",
  "hostname > /data/index.html",
  "hostname >> /data/starts",
  "exec busybox httpd -f -p 80 -h /data",
].join("; ");

describe("members of a cluster", () => {
  const fixture = useLab({ nodes: 3 });
  /** The nodes of db-1, db-2 and db-3. */
  let homes: string[] = [];
  const home = (slot: number) => homes[slot - 1] ?? "";
  const file = (slot: number, name: string) =>
    join(fixture.lab.dir, home(slot), "data/volumes/data/_data", name);
  const tasks = async (via = "node1") =>
    (await runningTasks(fixture.lab, via, "db")).sort((a, b) => Number(a.Slot) - Number(b.Slot));
  const nodesOf = async (all: ClusterTask[]) => {
    const nodes = [...(await nodesBy(fixture.lab, "node1"))];
    return all.map(({ NodeID }) => nodes.find(([, { ID }]) => ID === NodeID)?.[0] ?? "");
  };
  const promote = (slot: number) => {
    for (const other of [1, 2, 3]) rmSync(file(other, "primary"), { force: true });
    writeFileSync(file(slot, "primary"), "");
  };
  /** The response that a node's local programs get on the published port; empty if there is none. */
  const answerOn = (node: string) =>
    fixture.lab
      .exec(node, [
        "timeout",
        "3",
        "busybox",
        "wget",
        "-qO-",
        `http://${fixture.lab.node(node).address}:${PORT}/`,
      ])
      .stdout.trim();
  const leadsTo = (name: string, nodes = homes) =>
    until(`the address points to ${name || "nobody"}`, async () =>
      nodes.every((node) => [1, 2, 3].every(() => answerOn(node) === name)),
    );

  before(async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    await docker(lab).ok("network", "create", "-d", "overlay", "net");
    await docker(lab).ok(
      ...["service", "create", "-d", "--name", "db", "--replicas", "3", "--network", "net", "--init"],
      ...["--label", "creel.members=true", "--label", "creel.members.primary=test -e /data/primary"],
      ...["--mount", "source=data,target=/data", "--publish", `${PORT}:80`, "--no-resolve-image"],
      ...[
        "--health-cmd",
        "wget -qO- http://127.0.0.1/",
        "--health-interval",
        "500ms",
        "--health-retries",
        "100",
      ],
      ...["--update-parallelism", "0", "--update-monitor", "1s", "busybox", "sh", "-c", PROGRAM],
    );
    homes = await until("three members run", async () => {
      const running = await tasks();
      return running.length === 3 && (await nodesOf(running));
    });
  });

  it("have names, volumes and nodes of their own, and the address follows the primary [main]", async () => {
    const { lab } = fixture;
    assert.equal(new Set(homes).size, 3);
    const names = [1, 2, 3].map((slot) => readFileSync(file(slot, "index.html"), "utf8"));
    assert.deepEqual(names, ["db-1\n", "db-2\n", "db-3\n"]);
    const before = await tasks();
    for (const slot of [1, 2, 3]) rmSync(file(slot, "primary"), { force: true });
    await until("status misses a primary", async () =>
      /the address of db points to no member[\s\S]*exits with code 1/.test(
        (await creel(lab).run(["status"])).stdout,
      ),
    );
    for (const slot of [2, 3]) {
      promote(slot);
      note(`the address led to db-${slot} after ${seconds(await timed(() => leadsTo(`db-${slot}`)))}`);
    }
    const inside = ["exec", `db.1.${before[0]?.ID}`, "sh", "-c", "wget -qO- db; wget -qO- db-2"];
    await until(
      "db and db-2 answer",
      async () => (await docker(lab, home(1)).ok(...inside)) === "db-3\ndb-2",
    );
    assert.match(await creel(lab).ok("why", "service", "db"), /db-3 on node\d has the service's address/);
    assert.deepEqual(ids(await tasks()), ids(before));
  });

  it("are updated one at a time, the primary last [long]", async () => {
    promote(3);
    await leadsTo("db-3");
    const before = ids(await tasks());
    await docker(fixture.lab).ok("service", "update", "-d", "--force", "db");
    const after = await until(
      "all are replaced",
      async () => {
        const running = await tasks();
        return running.length === 3 && !running.some(({ ID }) => before.includes(ID)) && running;
      },
      120_000,
      500,
    );
    const format = ["--format", "{{json .CreatedAt}} {{json .Status.Timestamp}}"];
    const times = (
      await docker(fixture.lab).ok("inspect", ...format, ...[1, 0, 2].map((i) => after[i]?.ID ?? ""))
    )
      .split(/\s/)
      .map((text) => Date.parse(JSON.parse(text)));
    assert.deepEqual(
      times,
      times.toSorted((a, b) => a - b),
      "each is created when the one before is healthy",
    );
    assert.deepEqual(await nodesOf(after), homes);
    assert.match(readFileSync(file(3, "starts"), "utf8"), /^(db-3\n){2,}$/);
    await leadsTo("db-3");
  });

  it("have one primary behind the address although the old one is cut off and goes on [long]", async () => {
    const { lab } = fixture;
    promote(1);
    await leadsTo("db-1");
    lab.cut(home(1));
    try {
      note(`the node closed the address after ${seconds(await timed(() => leadsTo("", [home(1)])))}`);
      writeFileSync(file(2, "primary"), "");
      await leadsTo("db-2", [home(2), home(3)]);
    } finally {
      lab.heal(home(1));
    }
    const seen = new Set<string>();
    await until("the node that is back has the new primary", async () =>
      seen.add(answerOn(home(1))).has("db-2"),
    );
    assert.ok(!seen.has("db-1"));
    await until("status names both", async () =>
      /db has several primaries/.test((await creel(lab, home(2)).run(["status"])).stdout),
    );
    await leadsTo("db-2");
  });

  it("keep a drain waiting while one is missing, and say so [long]", async () => {
    const { lab } = fixture;
    const setNode = (slot: number, availability: string) =>
      docker(lab).ok("node", "update", "--availability", availability, home(slot));
    const slots = async () => (await tasks()).map(({ Slot }) => Slot).join();
    await until("all run", async () => (await slots()) === "1,2,3");
    await setNode(1, "drain");
    await until("db-1 stops", async () => (await slots()) === "2,3");
    await setNode(2, "drain");
    const text = new RegExp(`taking db-2 off ${home(2)} waits while db-1 is missing`);
    for (const command of [["status"], ["why", "service", "db"], ["why", "node", home(2)]])
      assert.match((await creel(lab).run(command)).stdout, text);
    assert.equal(await slots(), "2,3");
    await setNode(1, "active");
    await until("db-2 has its turn", async () => (await slots()) === "1,3");
    await setNode(2, "active");
    await until("all run again", async () => (await slots()) === "1,2,3");
  });

  it("are deployed by a deployer with Docker's client, and others do not see the check [long]", async () => {
    const { lab } = fixture;
    const config = join(lab.dir, "users");
    mkdirSync(config, { recursive: true });
    const deployer = await addUser(lab, config, "ann", "--role", "deployer", "--stack", "shop");
    const viewer = await addUser(lab, config, "bob", "--role", "viewer");
    const labels = {
      "creel.members": "true",
      "creel.members.serving": "test $$(hostname) != db-2 # hunter2",
    };
    const db = {
      image: "busybox",
      init: true,
      command: ["sh", "-c", PROGRAM],
      volumes: ["data:/data"],
      labels,
    };
    const compose = {
      version: "3.8",
      services: { db: { ...db, deploy: { replicas: 3 } } },
      volumes: { data: {} },
    };
    const project = new Project(lab, "shop").write({ "compose.yaml": JSON.stringify(compose) });
    await deployer.docker.ok(
      "stack",
      "deploy",
      "--resolve-image",
      "never",
      "-c",
      join(project.dir, "compose.yaml"),
      "shop",
    );
    await until("two members have the address", async () => {
      const why = await deployer.creel.ok("why", "service", "shop_db");
      return (
        [...why.matchAll(/(db-\d) on \S+ has the service's address/g)]
          .map(([, name]) => name)
          .sort()
          .join() === "db-1,db-3"
      );
    });
    assert.doesNotMatch(await viewer.docker.ok("service", "inspect", "shop_db"), /hunter2/);
    const wrong = await deployer.docker.fails(
      "service",
      "update",
      "-d",
      "--label-add",
      "creel.members=yes",
      "shop_db",
    );
    assert.match(wrong.stderr, /creel.members must be true or false/);
    const other = await addUser(lab, config, "eve", "--role", "deployer", "--stack", "blog");
    const taken = await other.docker.fails(
      ...["service", "create", "-d", "--no-resolve-image", "--name", "blog_web", "--hostname", "shop_db-1"],
      ...["--label", "com.docker.stack.namespace=blog", "busybox"],
    );
    assert.match(taken.stderr, /shop_db-1, which is a name of another stack/);
    await deployer.docker.ok("stack", "rm", "shop");
  });
});
