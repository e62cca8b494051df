import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { type Cli, completions, creel, docker } from "../../src/clients/cli.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { audit } from "../../src/inspect/audit.ts";
import { removeAll } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const stack = (name: string) => join(root, "e2e/stacks", name);
const WAIT = ["--timeout", "20s", "-q"];

describe("stacks", () => {
  const fixture = useLab({ nodes: 3 });
  let dir = "";
  let cli: Cli;
  before(async () => {
    takeOffline(fixture.lab);
    dir = mkdtempSync(join(tmpdir(), "ce-stacks-"));
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
    cli = creel(fixture.lab);
  });
  afterEach(() => audit(fixture.lab));
  afterEach(() => removeAll(fixture.lab, "service"));
  after(() => rmSync(dir, { recursive: true, force: true }));

  const address = (node: number) => fixture.lab.nodes[node]!.address;
  /** What a service answers. */
  async function get(node: number, port: number, path: string): Promise<string> {
    const signal = AbortSignal.timeout(3000);
    const answer = await fetch(`http://${address(node)}:${port}/${path}`, { signal });
    return (await answer.text()).trim();
  }
  /** The objects of a stack that the cluster still has. */
  async function leftOf(name: string): Promise<string[]> {
    const rest = fixture.lab.rest("node1");
    const of = encodeURIComponent(JSON.stringify({ label: [`com.docker.stack.namespace=${name}`] }));
    const kinds = ["services", "networks", "secrets", "configs"];
    const found = await Promise.all(kinds.map((kind) => rest.get<object[]>(`/${kind}?filters=${of}`)));
    return found.flatMap((objects, i) => (objects.length > 0 ? [`${objects.length} ${kinds[i]}`] : []));
  }
  const file = (name: string, text: string) => {
    writeFileSync(join(dir, name), text);
    return join(dir, name);
  };

  describe("a web server with an application and a store, with docker", () => {
    const compose = join(stack("shop"), "compose.yaml");
    const more = join(stack("shop"), "more.yaml");
    const on = () => docker(fixture.lab, "node2");
    const visit = (node: number) => get(node, 8080, "shop");
    let visits = 0;

    async function deployAndVisitEachNode(): Promise<void> {
      const said = await on().ok("stack", "deploy", "-d", "-c", compose, "shop");
      for (const made of ["network shop_back", "config shop_store", "service shop_web"])
        assert.match(said, new RegExp(`Creating ${made}`));
      assert.match(await cli.ok("up", "-f", compose, ...WAIT), /^Nothing to change in stack shop/);
      const tasks = new Set<string>();
      for (visits = 0; visits < 40 && (visits < 4 || tasks.size < 2); visits++) {
        const answer = await visit(visits % 3);
        const [, count, task] = /^welcome: visit (\d+) by (shop_app\.\d\.\w+)$/.exec(answer) ?? [];
        assert.equal(count, String(visits + 1), answer);
        tasks.add(task!);
      }
      assert.equal(tasks.size, 2, "both take their turn");
    }

    async function listWithBothClients(): Promise<void> {
      assert.match((await completions(fixture.lab, "stack", "ps", "sh")).join(), /^shop/);
      for (const program of [on(), cli]) {
        assert.match(await program.ok("stack", "ls"), /^shop +3$/m);
        assert.equal(
          await program.ok(
            "stack",
            "services",
            "--format",
            "{{.Name}} {{.Mode}} {{.Replicas}} {{.Image}}",
            "shop",
          ),
          [
            "shop_app replicated 2/2 busybox:latest",
            "shop_store replicated 1/1 busybox:latest",
            "shop_web replicated 2/2 busybox:latest",
          ].join("\n"),
        );
        const tasks = await program.ok(
          "stack",
          "ps",
          "--filter",
          "desired-state=running",
          "--format",
          "{{.Name}} {{.Node}}",
          "shop",
        );
        assert.equal(tasks.split("\n").length, 5);
        assert.match(tasks, /^shop_store\.1 node1$/m);
      }
    }

    async function updateWithSecondFile(): Promise<void> {
      const store = async () => on().ok("stack", "ps", "-q", "--filter", "name=shop_store", "shop");
      const before = await store();
      const said = await cli.ok("stack", "deploy", ...WAIT, "-c", compose, "-c", more, "shop");
      assert.match(said, /Creating service shop_extra/);
      assert.match(said, /Updating service shop_app \(id: \w+\): deploy\.replicas/);
      assert.match(said, /Updating service shop_web \(id: \w+\): environment\.GREETING/);
      assert.doesNotMatch(said, /shop_store/);
      assert.equal(await store(), before);
      assert.match(await visit(1), new RegExp(`^hello: visit ${visits + 1} by`));
      assert.match(
        await on().ok("stack", "services", "--format", "{{.Name}} {{.Replicas}}", "shop"),
        /^shop_app 3\/3$/m,
      );
    }

    async function restoreAndPrune(): Promise<void> {
      await cli.ok("service", "scale", "-d", "shop_app=1");
      const said = await cli.ok(
        "up",
        "-p",
        "shop",
        "-f",
        compose,
        "--prune",
        "--accept-loss=value:GREETING",
        ...WAIT,
      );
      assert.match(said, /^Removing service shop_extra$/m);
      assert.match(said, /Updating service shop_app .*deploy\.replicas from 1 to \d/);
      assert.match(
        await on().ok("stack", "services", "--format", "{{.Name}} {{.Replicas}}", "shop"),
        /^shop_app 2\/2$/m,
      );
    }

    async function removeExceptVolumes(): Promise<void> {
      const said = await on().ok("stack", "rm", "--detach=false", "shop");
      for (const kind of ["service", "config", "network"])
        assert.match(said, new RegExp(`Removing ${kind} shop_`));
      assert.deepEqual(await leftOf("shop"), []);
      const volumes = await docker(fixture.lab, "node1").ok(
        "volume",
        "ls",
        "-q",
        "--filter",
        "label=com.example.stack=shop",
      );
      assert.equal(volumes, "shop_data");
      const gone = async () =>
        /nothing found in stack: shop/.test((await on().run(["stack", "ps", "shop"])).stderr);
      await until("all tasks are forgotten", gone);
      await until("the node has removed the container that had the volume", () =>
        docker(fixture.lab, "node1").ok("volume", "rm", "shop_data"),
      );
    }

    it("is deployed, listed, changed by a second file, restored, and removed except for its volumes", async () => {
      await deployAndVisitEachNode();
      await audit(fixture.lab);
      await listWithBothClients();
      await updateWithSecondFile();
      await audit(fixture.lab);
      await restoreAndPrune();
      await audit(fixture.lab);
      await removeExceptVolumes();
    });
  });

  describe("a global agent with bind mounts, with creel", () => {
    const compose = join(stack("agent"), "compose.yaml");

    async function planAndDeploy(): Promise<void> {
      assert.match(await cli.ok("plan", "up", "-f", compose), /Service agent_agent is created: 3 created/);
      assert.deepEqual(await leftOf("agent"), []);
      await cli.ok("up", "-f", compose, ...WAIT);
      for (const [i, { name }] of fixture.lab.nodes.entries()) {
        const answer = await get(i, 9100, "look");
        assert.match(answer, new RegExp(`^node=${name}\nhost=agent-${name}\nMemTotal: +\\d+ kB\n`));
        assert.match(answer, /scratch=writable\netc=read-only\nroot=read-only$/);
      }
    }

    async function redeployAndRemove(): Promise<void> {
      assert.match(await cli.ok("up", "-f", compose, ...WAIT), /^Nothing to change in stack agent/);
      await cli.ok("down", "-f", compose);
      assert.deepEqual(await leftOf("agent"), []);
      assert.match((await cli.run(["down", "-p", "agent"])).stderr, /Nothing found in stack: agent/);
    }

    it("is planned, runs on every node, does not change when it is deployed again, and is removed [long]", async () => {
      await planAndDeploy();
      await audit(fixture.lab);
      await redeployAndRemove();
    });
  });

  describe("jobs with secrets", () => {
    const compose = join(stack("jobs"), "compose.yaml");

    async function runToCompletion(): Promise<void> {
      const said = await cli.run(["up", "--verbose", "-f", compose, "--timeout", "30s"]);
      assert.equal(said.code, 0, said.stderr + said.stdout);
      assert.doesNotMatch(said.stdout + said.stderr, /open-sesame/);
      const parts = (await get(1, 8090, "report")).split("\n");
      const nodes = ["survey-node1", "survey-node2", "survey-node3"];
      assert.deepEqual(parts.slice(-3), nodes);
      // the first slot has a node's name; a task that is retried on another node reports twice
      assert.ok(
        parts.length >= 6 && parts.slice(0, -3).every((part) => /^import-\w+$/.test(part)),
        String(parts),
      );
      assert.match(
        await docker(fixture.lab).ok("stack", "services", "--format", "{{.Name}} {{.Replicas}}", "jobs"),
        /^jobs_import 0\/3 \(3\/3 completed\)$/m,
      );
    }

    async function redeployAndRemove(): Promise<void> {
      assert.match(await cli.ok("up", "-f", compose, "-d"), /^Nothing to change in stack jobs/);
      assert.match(
        await cli.ok("stack", "services", "jobs"),
        /jobs_collector +replicated +1\/1 +busybox:latest/,
      );
      await docker(fixture.lab).ok("stack", "rm", "jobs");
      await until("the stack is gone", async () => (await leftOf("jobs")).length === 0);
    }

    it("run to completion, which creel waits for, and do not run again without changes [long]", async () => {
      await runToCompletion();
      await audit(fixture.lab);
      await redeployAndRemove();
    });
  });

  describe("of one service", () => {
    it("are waited for, pruned and removed by docker [long]", async () => {
      const on = docker(fixture.lab, "node3");
      const one = (name: string) =>
        file("one.yaml", `services: {${name}: {image: busybox, command: sleep 1000, stop_signal: SIGKILL}}`);
      const said = await on.ok("stack", "deploy", "--detach=false", "-c", one("first"), "one");
      assert.match(said, /Service \w+ converged/);
      assert.match(
        await on.ok("stack", "deploy", "-d", "--prune", "-c", one("second"), "one"),
        /Removing service one_first/,
      );
      assert.equal(await on.ok("stack", "services", "--format", "{{.Name}}", "one"), "one_second");
      await on.ok("stack", "rm", "--detach=false", "one");
      assert.deepEqual(await leftOf("one"), []);
    });
  });

  describe("that are edited", () => {
    const SERVE = "mkdir /w; cat /c /run/secrets/s > /w/index.html; exec busybox httpd -f -p 80 -h /w";
    const edited = (one: number, two: number, config: string, secret: string) => {
      file("c.txt", config);
      file("s.txt", secret);
      const service = (port: number, uses: string) =>
        `{image: busybox, command: [sh, -c, ${JSON.stringify(SERVE)}], stop_signal: SIGKILL, ports: ["${port}:80"]${uses}}`;
      const uses = ", configs: [c], secrets: [s]";
      return file(
        "edited.yaml",
        `services:\n  one: ${service(one, uses)}\n  two: ${service(two, uses)}\nconfigs: {c: {file: c.txt}}\nsecrets: {s: {file: s.txt}}\n`,
      );
    };

    it("exchange their ports, and get new versions of files, with creel and docker [long]", async () => {
      await cli.ok("up", "-p", "edited", "-f", edited(8191, 8192, "a", "b"), ...WAIT);
      const ports = async (name: string) =>
        cli.ok("service", "inspect", "--format", "{{(index .Endpoint.Ports 0).PublishedPort}}", name);
      assert.equal(await get(0, 8191, ""), "ab");
      await cli.ok("up", "-p", "edited", "-f", edited(8192, 8191, "a", "c"), ...WAIT);
      assert.deepEqual([await ports("edited_one"), await ports("edited_two")], ["8192", "8191"]);
      await until("the new secret is used", async () => (await get(1, 8192, "")) === "ac");
      await docker(fixture.lab).ok("stack", "deploy", "-d", "-c", edited(8192, 8191, "d", "c"), "edited");
      await until("the new config is used", async () => (await get(2, 8191, "")) === "dc");
      const on = docker(fixture.lab);
      await on.ok("stack", "deploy", "--detach=false", "-c", edited(8191, 8192, "d", "c"), "edited");
      assert.deepEqual([await ports("edited_one"), await ports("edited_two")], ["8191", "8192"]);
      assert.equal(await get(0, 8191, ""), "dc");
      const taken = await on.fails("service", "update", "--publish-add", "8192:81", "edited_one");
      assert.match(taken.stderr, /port 8192 is published by service edited_two/);
      await cli.ok("down", "-p", "edited");
    });
  });

  describe("with every key that docker sends", () => {
    it("are stored as they were sent", async () => {
      const on = docker(fixture.lab);
      await on.ok("network", "create", "-d", "overlay", "external-net");
      assert.equal((await on.run(["secret", "create", "external-file", "-"], { input: "x" })).code, 0);
      const given = ["-c", join(stack("keys"), "every-key.yaml"), "-c", file("none.yaml", NOTHING_RUNS)];
      // with tasks that find no node, its update would fail after 5 s and be rolled back
      given.push("-c", file("idle.yaml", 'version: "3.13"\nservices: {long: {deploy: {replicas: 0}}}'));
      await on.ok("stack", "deploy", ...given, "keys");
      // docker drops this one key silently
      const once = await cli.ok("stack", "deploy", "-d", ...given, "keys");
      assert.match(once, /^Updating service keys_long \(id: \w+\): oom_score_adj$/);
      await until("the deployment has ended", async () =>
        /completed|failed/.test(await cli.ok("stack", "history", "--format", "{{.State}}", "keys")),
      );
      assert.match(
        await cli.ok("stack", "deploy", "-d", ...given, "keys"),
        /^Nothing to change in stack keys$/,
      );
      await cli.ok("stack", "rm", "keys");
      assert.deepEqual(await leftOf("keys"), []);
      await on.ok("secret", "rm", "external-file");
      await on.ok("network", "rm", "external-net");
    });
  });

  describe("with invalid files", () => {
    it("leave nothing, whether the client or the API finds the error [long]", async () => {
      const cases: [string, string, RegExp][] = [
        [
          "a key",
          "services: {a: {image: busybox, prots: []}}",
          /mistake\.yaml:1:32: services\.a\.prots: unknown key; did you mean ports\?/,
        ],
        [
          "a file",
          "services: {a: {image: busybox, secrets: [s]}}\nsecrets: {s: {file: ./none}}",
          /mistake\.yaml:2:11: secrets\.s: cannot read .*none: no such file or directory/,
        ],
        [
          "an external network",
          "services: {a: {image: busybox, networks: [n]}}\nnetworks: {n: {external: true}}",
          /network "n" is declared as external, but could not be found/,
        ],
        [
          "a constraint",
          "services: {a: {image: busybox}, b: {image: busybox, deploy: {placement: {constraints: ['node.id = 1']}}}}",
          /invalid constraint "node\.id = 1", at character/,
        ],
        [
          "a subnet",
          "services: {a: {image: busybox}}\nnetworks: {default: {ipam: {config: [{subnet: 10.0.0.0/33}]}}}",
          /subnet/,
        ],
        [
          "a secret's name",
          `services: {a: {image: busybox, secrets: [s], configs: [c]}}\nconfigs: {c: {content: x}}\nsecrets: {s: {content: x, name: ${"n".repeat(80)}}}`,
          /failed to create secret n+: invalid name/,
        ],
      ];
      for (const [what, text, expected] of cases) {
        const { stderr } = await cli.fails("up", "-p", "mistake", "-f", file("mistake.yaml", text));
        assert.match(stderr, expected, what);
        assert.deepEqual(await leftOf("mistake"), [], what);
      }
    });

    it("fail with the cause if their tasks cannot run [long]", async () => {
      const compose = file(
        "never.yaml",
        "services: {a: {image: 'nobody:1', deploy: {restart_policy: {delay: 100ms}}}}",
      );
      const { code, stderr } = await cli.run(["up", "-p", "never", "-f", compose, "-q"]);
      assert.equal(code, 1);
      assert.match(stderr, /service never_a cannot converge: No such image: nobody:1/);
      await cli.ok("down", "-p", "never");
    });
  });
});

/** Overrides every-key.yaml with a constraint that no node satisfies. */
const NOTHING_RUNS = `version: "3.13"
services:
${["long", "short", "bare", "job", "everywhere"].map((name) => `  ${name}: {deploy: {placement: {constraints: [node.labels.kind == none]}}}`).join("\n")}
`;
