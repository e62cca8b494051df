import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { creel, docker } from "../../src/clients/cli.ts";
import { ids, runningTasks } from "../../src/faults/faults.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { removeServices } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { TestRegistry } from "../../src/servers/registry.ts";
import { until } from "../../src/wait.ts";

describe("what runs is what the user has named", () => {
  const fixture = useLab({ nodes: 3, managers: 2, flags: ["--insecure-registry", "10.213.0.0/16"] });
  let registry: TestRegistry;
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
    registry = await TestRegistry.start(fixture.lab);
  });
  afterEach(() => removeServices(fixture.lab));
  const cli = (node = "node1") => creel(fixture.lab, node);
  const QUICK = ["--update-monitor", "1ms", "--update-failure-action", "continue"];
  const create = (name: string, ...args: string[]) =>
    succeeds("service", "create", "--name", name, ...QUICK, ...args);
  const tasks = async (service: string) => ids(await runningTasks(fixture.lab, "node1", service));
  const versionOf = (service: string) => cli().ok("exec", service, "sh", "-c", "echo $VERSION");

  /** Runs creel; returns all that it prints. */
  async function succeeds(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await cli().run(args);
    assert.equal(code, 0, stdout + stderr);
    return stdout + stderr;
  }

  function write(name: string, text: string): string {
    const dir = join(fixture.lab.dir, "project");
    mkdirSync(dir, { recursive: true });
    writeFileSync(join(dir, name), text);
    return join(dir, name);
  }

  async function build(node: string, tag: string, version: string, ...more: string[]): Promise<void> {
    const lines = [
      "FROM busybox",
      `ENV VERSION=${version}`,
      "STOPSIGNAL KILL",
      'CMD ["sleep", "1000"]',
      ...more,
    ];
    await cli(node).ok("build", "-q", "-t", tag, join(write("Dockerfile", lines.join("\n")), ".."));
  }

  async function push(node: string, tag: string, version: string): Promise<void> {
    await build(node, tag, version);
    await cli(node).ok("push", tag);
  }

  it("up takes a pushed image over an older build, and a newer build over that, and says which [long]", async () => {
    const image = `${registry.address}/app:1`;
    const file = write(
      "compose.yaml",
      `services: {app: {image: "${image}", deploy: {update_config: {failure_action: continue}}}}`,
    );
    const up = (...more: string[]) => succeeds("up", "-f", file, "-p", "s", ...more);
    await build("node2", image, "old");
    await push("node3", image, "pushed");
    assert.match(await up("--verbose"), /not used: sha256:\w+ on node2.*is sha256:\w+ from the registry/s);
    assert.equal(await versionOf("s_app"), "pushed");
    assert.match(await up(), /Nothing to change/);
    await push("node3", image, "again");
    assert.match(
      await succeeds("stack", "deploy", "--resolve-image", "changed", "-c", file, "s"),
      /Nothing to change/,
    );
    await up();
    assert.equal(await versionOf("s_app"), "again");
    await build("node2", image, "built");
    assert.match(await up(), /is sha256:\w+ from node2/);
    assert.equal(await versionOf("s_app"), "built");
  });

  it("a forced update takes what the tag means now, with both clients, but keeps a digest that the user has typed [long]", async () => {
    await build("node1", "forced:1", "1");
    await docker(fixture.lab).ok("service", "create", "-d", "--name", "tag", ...QUICK, "forced:1");
    const pinned = await cli().ok(
      "service",
      "inspect",
      "-f",
      "{{.Spec.TaskTemplate.ContainerSpec.Image}}",
      "tag",
    );
    await create("typed", pinned);
    await build("node2", "forced:1", "2");
    const { stderr } = await docker(fixture.lab).run(["service", "update", "-d", "--force", "tag"]);
    assert.match(stderr, /image forced:1 is sha256:\w+ from node2/);
    await until("the new version", async () => (await versionOf("tag")) === "2");
    assert.match(await succeeds("service", "update", "--force", "typed"), /keeps its pinned digest/);
    assert.equal(await versionOf("typed"), "1");
  });

  it("without a digest each task pulls its tag, and scaling replaces no task [long]", async () => {
    const image = `${registry.address}/unpinned:1`;
    await push("node1", image, "1");
    await create("web", "--no-resolve-image", "--constraint", "node.hostname==node1", image);
    const before = await tasks("web");
    await push("node2", image, "2");
    await cli().ok("service", "scale", "web=2");
    assert.ok((await tasks("web")).includes(before[0]!));
    assert.deepEqual([await versionOf("web.1"), await versionOf("web.2")], ["1", "2"]);
  });

  it("a worker's image is found by its tag, also when only others hold its content; its VOLUME is warned of", async () => {
    await build("node3", "lonely:1", "1", "VOLUME /state");
    const said = await create("first", "--constraint", "node.hostname==node2", "lonely:1");
    assert.match(said, /from node3\n.*keeps data in \/state, which is lost when a task/);
    await removeServices(fixture.lab);
    await cli("node3").ok("rmi", "lonely:1");
    assert.match(await create("second", "lonely:1"), /from node2, where a task has run it/);
    assert.equal(await versionOf("second"), "1");
    assert.match(await create("none", "-d", "nowhere:1"), /no node has nowhere:1/);
  });

  it("a service keeps to its image's platform [long]", async () => {
    const other = process.arch === "arm64" ? "amd64" : "arm64";
    const file = write("Dockerfile", 'FROM scratch\nCMD ["/none"]');
    await cli().ok("build", "-q", "--platform", `linux/${other}`, "-t", "foreign:1", join(file, ".."));
    const { stderr } = await cli().fails("service", "create", "--name", "foreign", "foreign:1");
    assert.ok(stderr.includes(`(unsupported platform on 3 nodes): it needs linux/${other}`), stderr);
    const global = ["service", "create", "--name", "everywhere", "--mode", "global", "foreign:1"];
    const unfit = new RegExp(`no node fits: it needs linux/${other}`);
    assert.match((await cli().fails(...global)).stderr, unfit);
    assert.match((await cli().fails("status")).stdout, unfit);
    const later = await create("later", "--mode", "global", "--constraint", "node.labels.a==b", "foreign:1");
    assert.match(later, /service later has no task yet: no node meets node.labels.a==b/);
    const pushed = await succeeds("image", "push", "--cluster", "foreign:1");
    assert.match(pushed, new RegExp(`node3: foreign:1 is for ${other}, and this node is`));
  });

  it("an image for a level of x86-64 runs where the processor has it, and is a base for builds [long]", async function () {
    if (process.arch !== "x64") this.skip();
    const image = `${registry.address}/level`;
    await push("node1", `${image}:plain`, "v2");
    await cli().ok("rmi", `${image}:plain`);
    const url = `/distribution/${image}:plain/json`;
    const { Descriptor } = await fixture.lab.rest("node1").get<{ Descriptor: object }>(url);
    // no processor has the level 9
    for (const variant of ["v2", "v9"])
      registry.putIndex(`level:${variant}`, [
        { ...Descriptor, platform: { os: "linux", architecture: "amd64", variant } },
      ]);
    await create("level", `${image}:v2`);
    assert.equal(await versionOf("level"), "v2");
    await cli().ok("build", "-q", "--pull", join(write("Dockerfile", `FROM ${image}:v2\nRUN true`), ".."));
    const scratch = join(write("Dockerfile", "FROM scratch\nCMD none"), "..");
    await cli().ok("build", "-q", "--platform", "linux/amd64/v2", "-t", "lower", scratch);
    await cli().ok(
      "rm",
      await cli().ok("create", "--pull", "never", "--platform", "linux/amd64/v3", "lower"),
    );
    const { stderr } = await cli().fails("service", "create", "--name", "future", `${image}:v9`);
    assert.ok(stderr.includes("(unsupported platform on 3 nodes): it needs linux/amd64/v9"), stderr);
  });

  it("up pulls an image again after pull_refresh_after, but keeps a database [long]", async () => {
    const [app, db] = [`${registry.address}/fresh:1`, `${registry.address}/postgres:1`];
    const publish = async (version: string) => {
      for (const image of [app, db]) {
        await push("node1", image, version);
        await cli().ok("rmi", image);
      }
    };
    const up = (period: string, ...names: string[]) => {
      const keys = { pull_policy: "refresh", pull_refresh_after: period, volumes: ["/data"] };
      const common = { ...keys, deploy: { update_config: { monitor: "1ms" } } };
      const services = { app: { image: app, ...common }, db: { image: db, ...common } };
      const file = write("compose.yaml", JSON.stringify({ name: "fresh", services }));
      return succeeds("up", "-q", "-f", file, ...names);
    };
    const versions = async () => [await versionOf("fresh_app"), await versionOf("fresh_db")];
    await publish("old");
    await up("1w");
    await publish("new");
    assert.match(await up("1w"), /Not checking \S+fresh:1 for \d days/);
    assert.deepEqual(await versions(), ["old", "old"]);
    assert.match(await up("1ms"), /Keeping the current image of \S+postgres:1/);
    assert.deepEqual(await versions(), ["new", "old"]);
    await up("1ms", "db");
    assert.deepEqual(await versions(), ["new", "new"]);
  });

  it("a service that is not restarted runs once, also after a rotation; lists show failures and addresses [long]", async () => {
    const once = 'once: {image: busybox, command: "true", restart: "no", secrets: [key]}';
    const job = 'job: {image: busybox, command: "true", secrets: [key], deploy: {mode: replicated-job}}';
    await succeeds(
      "up",
      "-p",
      "s",
      "-f",
      write("compose.yaml", `services: {${once}, ${job}}\nsecrets: {key: {content: a}}`),
    );
    const all = () =>
      cli()
        .ok("stack", "ps", "--format", "{{.ID}} {{.CurrentState}}", "s")
        .then((text) => text.match(/^\w+ \w+/gm));
    const before = await until("both have completed", async () => {
      const found = await all();
      return found?.every((line) => line.endsWith("Complete")) && found;
    });
    assert.equal((await cli().run(["secret", "rotate", "s_key", "--from", "-"], { input: "b" })).code, 0);

    const script = 'test "$NODE" != node2 && sleep 1000';
    const options = [
      "-d",
      "--mode",
      "global",
      "--stop-signal",
      "KILL",
      "-e",
      "NODE={{.Node.Hostname}}",
      "-p",
      "127.0.0.1:8085:80",
    ];
    await create("agent", ...options, "--restart-delay", "1h", "busybox", "sh", "-c", script);
    const listed = () =>
      cli().ok("service", "ls", "-f", "name=agent", "--format", "{{.Replicas}} {{.Ports}}");
    await until("one has failed", async () => /Failed/.test(await cli().ok("service", "ps", "agent")));
    await until("two of three", async () => (await listed()) === "2/3 127.0.0.1:8085->80/tcp");
    assert.deepEqual([before.length, await all()], [2, before]);
  });
});
