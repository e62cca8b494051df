import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as delay } from "node:timers/promises";
import { creel, docker } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { killProgram, leader, note } from "../../src/faults/faults.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { removeServices } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { startPebble } from "../../src/sites/pebble.ts";
import {
  type Answer,
  ask,
  everywhere,
  MOUNTS,
  openWebSocket,
  prepareSites,
  seen,
  siteArguments,
  siteAuthority,
} from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";

const RELEASE = "/creel/e2e/src/sites/release.ts";
/** The wait is longer than any request needs, even on a slow machine. */
const SLEEPS = { "creel.scale.min": "0", "creel.scale.idle": "1s", "creel.scale.wait": "95s" };

type Task = { ID: string; CreatedAt: string; Status: { State: string; Timestamp: string } };

describe("a service that sleeps", () => {
  const fixture = useLab({ nodes: 3 });
  before(() => prepareSites(fixture.lab));
  // so that a slow machine does not count as the loss of a node
  before(() => docker(fixture.lab).ok("swarm", "update", "--dispatcher-heartbeat", "30s"));
  afterEach(() => removeServices(fixture.lab));
  const own = () => creel(fixture.lab);
  const address = (i: number): string => fixture.lab.nodes[i % 3]?.address ?? "";

  const tasksOf = (name: string): Promise<Task[]> =>
    fixture.lab
      .rest("node1")
      .get(`/tasks?filters=${encodeURIComponent(JSON.stringify({ service: [name] }))}`);
  const replicasOf = (name: string): Promise<string> =>
    own().ok("service", "ls", "--filter", `name=${name}`, "--format", "{{.Replicas}}");

  async function isAsleep(name: string): Promise<boolean> {
    type Service = { Spec: { Name: string }; ServiceStatus: { Asleep?: boolean } };
    const services = await fixture.lab.rest("node1").get<Service[]>("/services?status=true");
    const { Asleep = false } = services.find(({ Spec }) => Spec.Name === name)?.ServiceStatus ?? {};
    return Asleep && (await tasksOf(name)).length === 0;
  }
  const asleep = (name: string): Promise<boolean> => until(`${name} sleeps`, () => isAsleep(name), 150_000);

  async function create(name: string, labels: Record<string, string>, ...options: string[]): Promise<void> {
    const all = Object.entries({ ...SLEEPS, ...labels }).flatMap((label) => ["--label", label.join("=")]);
    const route = { hosts: `${name}.internal`, https: "optional" };
    await docker(fixture.lab).ok(...siteArguments(name, route, "--detach", ...all, ...options));
  }

  /** A site that has fallen asleep, and whose next tasks run the code `fault`. */
  async function createFragile(name: string, labels: Record<string, string>, fault: string): Promise<void> {
    const folder = new Project(fixture.lab, name, "node1");
    const script = `(async () => require("fs").existsSync("/flag/bad") ? ${fault} : import("${RELEASE}"))()`;
    const all = Object.entries({ ...SLEEPS, ...labels }).flatMap((label) => ["--label", label.join("=")]);
    const options = [
      ...[
        "--detach",
        "--entrypoint",
        "/node",
        "--restart-delay",
        "100ms",
        "--constraint",
        "node.hostname==node1",
      ],
      ...["--mount", `type=bind,src=${folder.dir},dst=/flag`, ...all],
    ];
    const route = { hosts: `${name}.internal`, https: "off" };
    await docker(fixture.lab).ok(...siteArguments(name, route, ...options), "-e", script);
    await asleep(name);
    folder.write({ bad: "" });
  }

  it("is no problem, wakes for 500 requests through three nodes, and stays awake for a WebSocket [main]", async () => {
    await Promise.all([create("docs", {}), create("witness", {})]);
    const ca = await siteAuthority(fixture.lab);
    await Promise.all([asleep("docs"), asleep("witness")]);
    assert.equal(await replicasOf("docs"), "0/0 (asleep)");
    assert.match(await own().ok("route", "ls"), /docs\.internal\/ +docs +asleep/);
    assert.match(
      await own().ok("why", "service", "docs"),
      /it is asleep \(scaled to zero\), because it had no request for 1 second/,
    );
    const { Problems } = await fixture.lab
      .rest("node1")
      .get<{ Problems: { Subject: { Kind: string } }[] }>("/creel/status");
    assert.deepEqual(
      Problems.filter(({ Subject }) => ["service", "route"].includes(Subject.Kind)),
      [],
    );
    assert.equal((await ask(address(1), "http://docs.internal/.creel/ready")).status, 200);
    assert.ok(await isAsleep("docs"));

    const post = (_: unknown, i: number) =>
      seen(address(i), "http://docs.internal/", { method: "POST", body: "order" });
    const [socket, ...answers] = await Promise.all([
      openWebSocket(address(1), "docs.internal", ca),
      ...Array.from({ length: 500 }, post),
    ]);
    assert.deepEqual(new Set(answers.map(({ site, bytes }) => `${site} ${bytes}`)), new Set(["docs 5"]));

    // meanwhile, another site wakes up and goes back to sleep
    await seen(address(2), "http://witness.internal/");
    await asleep("witness");
    await socket.echo();
    socket.close();
    await asleep("docs");
  });

  it("wakes for exec, cp, port-forward and run, and outlasts a long import [long]", async () => {
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
    const keys = ["import", "copy", "forward", "once"];
    const site = (key: string): object => ({
      image: "busybox",
      command: ["sh", "-c", "echo hello >/index.html; exec busybox httpd -f"],
      stop_signal: "SIGKILL",
      labels: { ...SLEEPS, "creel.http.hosts": `${key}.internal`, "creel.http.port": "80" },
    });
    const services = Object.fromEntries(keys.map((key) => [key, site(key)]));
    const project = new Project(fixture.lab, "idle").write({ "compose.yaml": JSON.stringify({ services }) });
    await project.ok("up", "--probation=0s");
    for (const key of keys) await asleep(`idle_${key}`);
    assert.match((await project.run(["compose", "ps", "copy"])).stderr, /^Scaled to zero .*: copy$/m);

    const forward = project.start("port-forward", "forward", "0:80");
    try {
      const [line] = await once(forward.stdout ?? assert.fail(), "data");
      const [imported, copied, fetched] = await Promise.all([
        // longer than a lease
        project.sh("import", "sleep 75; echo imported"),
        project.ok("cp", "idle_copy:/etc/hosts", "-"),
        project.ok("stack", "run", "once", "sh", "-c", "sleep 15; busybox wget -qO- once"),
      ]);
      assert.deepEqual([imported, fetched], ["imported", "hello"]);
      assert.match(copied, /localhost/);
      await asleep("idle_copy");
      assert.ok(!(await isAsleep("idle_forward")));
      assert.equal(await (await fetch(`http://${/127\S+/.exec(`${line}`)?.[0]}`)).text(), "hello\n");
    } finally {
      forward.kill("SIGKILL");
    }
  }).timeout(900_000);

  it("loses no request at the moment of stopping, and none that outlasts the time for stopping [long]", async () => {
    await create("edge", {}, "--stop-grace-period", "1s");
    await asleep("edge");
    const tasks = new Set<string>();
    for (let i = 0; i < 30; i++) {
      const url = `http://edge.internal/${i % 10 === 5 ? "?wait=3000" : ""}`;
      tasks.add((await seen(address(i), url, { method: "POST", body: "order" })).task);
      await delay(980 + 5 * i);
    }
    note(`${tasks.size} tasks have answered`);
  });

  it("wakes its database first, and goes through the probation of a deployment [long]", async () => {
    const project = new Project(fixture.lab, "shop");
    const program = (environment: object, labels: object, more: object = {}) => ({
      image: "site",
      entrypoint: ["/node", RELEASE],
      volumes: MOUNTS.map(([from, to]) => `${from}:${to}:ro`),
      environment,
      deploy: { labels },
      ...more,
    });
    const connect = 'require("net").connect(8000, "127.0.0.1", process.exit)';
    const healthcheck = { test: ["CMD", "/node", "-e", connect], interval: "1s", start_period: "2m" };
    const write = (environment: object) => {
      const route = { "creel.http.hosts": "shop.internal", "creel.http.https": "off" };
      const web = program(
        { DATABASE: "db:8000", ...environment },
        { ...route, ...SLEEPS },
        { depends_on: ["db"] },
      );
      const db = program({ DELAY_MS: "2000" }, { "creel.scale.with": "web" }, { healthcheck });
      return project.write({ "compose.yaml": JSON.stringify({ services: { web, db } }) });
    };
    const visit = async (): Promise<string> => {
      const { status, body } = await ask(address(1), "http://shop.internal/");
      return `${status} ${body}`;
    };
    await write({ VERSION: "v1" }).ok("up");
    await asleep("shop_db");
    assert.ok(await isAsleep("shop_web"));
    assert.equal(await visit(), "200 v1");

    await asleep("shop_db");
    assert.match(await write({ VERSION: "v2", FAULT: "errors" }).fails("up"), /500/);
    await asleep("shop_db");
    assert.equal(await visit(), "200 v1");

    await asleep("shop_db");
    await write({ VERSION: "v3" }).ok("up");
    await asleep("shop_db");
    assert.equal(await visit(), "200 v3");
    await project.ok("down");
  });

  /** A sleeping site whose page has a line for each start, in a volume. Only `node` has its image. */
  async function createRare(name: string, node: string, ...more: string[]): Promise<string> {
    // a missing image is pulled from this address, where nothing listens
    const image = `127.0.0.1:1/${name}:1`;
    await fixture.lab.rest(node).post("/images/load", await busyboxImage(image));
    const route = {
      "creel.http.hosts": `${name}.internal`,
      "creel.http.https": "off",
      "creel.http.port": "80",
    };
    const labels = Object.entries({ ...SLEEPS, ...route }).flatMap((label) => ["--label", label.join("=")]);
    const script = "echo start >>/data/index.html; exec busybox httpd -f -h /data";
    const options = ["--detach", "--init", "--name", name, "--mount", `src=${name},dst=/data`, ...labels];
    await own().ok("service", "create", ...options, ...more, image, "sh", "-c", script);
    await asleep(name);
    return image;
  }

  async function pruneAll(node: string): Promise<void> {
    const cli = docker(fixture.lab, node);
    await cli.ok("container", "prune", "--force");
    // the other tests need their image
    const holder = await cli.ok("create", "site", "true");
    for (const kind of ["volume", "image"]) await cli.ok(kind, "prune", "--all", "--force");
    await cli.ok("rm", holder);
  }

  it("keeps its volume and image through all prunes on a worker, and says when it cannot wake [long]", async () => {
    const { lab } = fixture;
    const worker = docker(lab, "node3");
    await own().ok("node", "demote", "node3");
    await until("node3 is a worker", async () => (await worker.run(["node", "ls"])).code !== 0);
    await createRare(
      "rare",
      "node3",
      "--no-resolve-image",
      "--constraint",
      "node.hostname!=node1",
      "--constraint",
      "node.hostname!=node2",
    );
    assert.match(
      (await own().fails("container", "top", "rare")).stderr,
      /service rare is scaled to zero: wake it with a request/,
    );
    await worker.ok("volume", "create", "stray");
    assert.equal(await worker.ok("volume", "ls", "-q", "--filter", "dangling=true"), "stray");
    assert.match((await worker.fails("volume", "rm", "rare")).stderr, /in use by service rare/);
    await pruneAll("node3");
    assert.equal(await worker.ok("volume", "ls", "-q"), "rare");

    const stranded = /the data of volume rare is on node3/;
    const { stdout } = await own().run(["plan", "node", "drain", "node3"]);
    assert.match(stdout.replace(/\s+/g, " "), /rare\.1 wait it is asleep, and could not wake.*Fits: no/);
    await own().ok("node", "update", "--availability", "drain", "node3");
    const status = (await own().run(["status"])).stdout.replace(/\s+/g, " ");
    assert.match(status, /rare is asleep, and cannot wake/);
    assert.match(status, stranded);
    await own().ok("node", "update", "--availability", "active", "node3");
    assert.equal((await ask(address(0), "http://rare.internal/")).body, "start\n".repeat(2));

    await own().ok("service", "rm", "rare");
    await until("its volume is pruned", async () => /rare/.test(await worker.ok("volume", "prune", "-af")));
    await own().ok("node", "promote", "node3");
  });

  it("keeps its moved volume through a prune on a node that has restarted without a leader [long]", async () => {
    const { lab } = fixture;
    await createRare("moved", "node1", "--constraint", "node.hostname!=node1");
    const from = (await docker(lab, "node2").ok("volume", "ls", "-q")).includes("moved") ? "node2" : "node3";
    const to = from === "node2" ? "node3" : "node2";
    await own().ok("volume", "move", "moved", to);
    assert.ok(await isAsleep("moved"));
    await until(
      "its node needs it",
      async () => !/moved/.test(await docker(lab, to).ok("volume", "ls", "-qf", "dangling=true")),
    );
    lab.cut(to);
    await killProgram(lab, to, "creeld");
    await lab.ready(to);
    for (const { name } of lab.nodes) await pruneAll(name);
    lab.heal(to);
    assert.equal((await ask(address(0), "http://moved.internal/")).body, "start\n".repeat(2));
  });

  it("answers 503 with the cause if it crashes when woken, until an update mends it [long]", async () => {
    await createFragile("frail", {}, "process.exit(7)");
    const { status, body, headers } = await ask(address(1), "http://frail.internal/");
    assert.deepEqual([status, headers["retry-after"]], [503, "10"]);
    assert.match(body, /its container failed to start/);
    await until("the log has the cause", async () => /wake-crashed/.test(await own().ok("route", "logs")));
    const { stdout } = await own().run(["status"]);
    assert.match(stdout, /it has failed to wake: frail\.1 failed on node1: exit 7/);
    await until("its tasks are gone", async () => (await tasksOf("frail")).length === 0);
    await own().ok("service", "update", "--mount-rm", "/flag", "frail");
    assert.equal((await ask(address(2), "http://frail.internal/")).status, 200);
  });

  it("holds a bounded number of requests for a bounded time if it never gets ready, and starts one task [long]", async () => {
    await createFragile("deaf", { "creel.scale.wait": "20s" }, "setInterval(() => {}, 1000)");
    const answers = await Promise.all(
      Array.from({ length: 2_100 }, () => ask(address(1), "http://deaf.internal/")),
    );
    const texts = new Set(answers.map(({ status, body }: Answer) => `${status} ${body.trim()}`));
    assert.deepEqual([...texts].sort(), [
      "503 This site is waking up, and its request queue is full.",
      "503 This site was asleep, and did not become ready in time.",
    ]);
    assert.equal((await tasksOf("deaf")).length, 1);
  });

  it("is given its rule, woken, stopped and kept awake by the commands of the manual [long]", async () => {
    const route = { hosts: "hand.internal", https: "off" };
    await docker(fixture.lab).ok(...siteArguments("hand", route, "--detach"));
    await own().ok("service", "scale", "hand", "--min", "0", "--idle", "20s");
    await asleep("hand");
    await own().ok("service", "restart", "hand");
    assert.equal(await replicasOf("hand"), "1/1");
    await asleep("hand");
    await own().ok("service", "scale", "hand=0");
    await until("it is stopped", async () => (await replicasOf("hand")) === "0/0");
    await everywhere(fixture.lab, "http://hand.internal/", 503);
    await own().ok("service", "scale", "hand=1");
    await asleep("hand");
    await own().ok("service", "scale", "hand", "--no-rule");
    await until("it runs", async () => (await replicasOf("hand")) === "1/1");
  });

  it("gets and renews its certificate without waking [long]", async () => {
    const pebble = await startPebble(fixture.lab);
    await create("paper", { "creel.http.hosts": "paper.example.org" });
    await asleep("paper");
    const why = async (): Promise<unknown> =>
      (await fixture.lab.rest("node1").get<{ Causes: { Text: string }[] }>("/creel/why?service=paper"))
        .Causes;
    const before = await why();
    await own().ok("swarm", "update", "--acme-email", "admin@example.org", ...pebble.options);
    await until("it has a certificate", async () => /ACME/.test(await own().ok("route", "ls")), 150_000);
    await own().ok("route", "renew", "paper.example.org");
    assert.deepEqual(await why(), before);
    await seen(address(0), "https://paper.example.org/", { ca: pebble.root });
  });

  it("holds a request while there is no leader, and the next one wakes it [long]", async () => {
    await create("night", {});
    await asleep("night");
    const old = await until("there is a leader", () => leader(fixture.lab, "node1"));
    const other = fixture.lab.nodes.findIndex(({ name }) => name !== old);
    await killProgram(fixture.lab, old, "creeld");
    await seen(address(other), "http://night.internal/");
    for (const { name } of fixture.lab.nodes)
      await until(`${name} has a leader`, () => leader(fixture.lab, name));
    await asleep("night");
  });
});
