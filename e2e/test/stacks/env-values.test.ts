import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { creel } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { Terminal } from "../../src/clients/terminal.ts";
import { addUser, type TestUser } from "../../src/clients/users.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const QUICK = "image: busybox, stop_signal: SIGKILL, deploy: {update_config: {monitor: 100ms}}";
const [FIRST, SECOND] = ["marker-one $HOME {{.Task.Slot}} 'a' \"b\"", "marker-two"];
const KEY = "marker-key\nof two lines\n";
const COMPOSE = `services:
  web: {command: sleep 1000, environment: {URL: "db://\${PASSWORD:?}@db"}, secrets: [key], ${QUICK}}
secrets: {key: {environment: KEY}}`;

describe("values that the cluster keeps", () => {
  const fixture = useLab({ nodes: 1 });
  let ci: TestUser;
  let viewer: TestUser;
  before(async () => {
    const { lab } = fixture;
    const config = join(lab.dir, "projects", ".docker");
    mkdirSync(config, { recursive: true });
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    ci = await addUser(lab, config, "ci", "--role", "deployer", "--stack", "shop", "--stack", "shop-*");
    viewer = await addUser(lab, config, "viewer", "--role", "viewer");
  });

  async function set(project: Project, name: string, value: string, ...options: string[]): Promise<void> {
    const { code, stdout, stderr } = await project.run(["env", "set", ...options, name], value);
    assert.equal(code, 0, stderr);
    assert.doesNotMatch(stdout + stderr, /marker/);
  }

  it("are deployed by CI, show nowhere, change with the next up, and go back with a rollback", async () => {
    const shop = new Project(fixture.lab, "shop").write({
      "creel.yaml":
        "environments: {production: {context: ci, stack: shop, files: compose.yaml, env_files: .env}}",
      "compose.yaml": COMPOSE,
      ".env": "PASSWORD=laptop",
    });
    const printed: string[] = [];
    const ok = async (...args: string[]) => void printed.push(await shop.ok("-e", "production", ...args));
    const seen = () =>
      shop.ok("-e", "production", "stack", "exec", "web", "sh", "-c", 'cat /run/secrets/key; echo "$URL"');
    await Promise.all([
      set(shop, "PASSWORD", `${FIRST}\n`, "-p", "shop"),
      set(shop, "KEY", KEY, "-p", "shop"),
    ]);
    shop.node = undefined;
    await ok("up", "--verbose");
    await set(shop, "PASSWORD", SECOND, "-e", "production");
    assert.equal(await seen(), `${KEY}db://${FIRST}@db`);

    await Promise.all([ok("plan", "up"), ok("stack", "config"), ok("env", "ls")]);
    assert.match(printed.join("\n"), /environment\.URL/);
    assert.match(printed.join("\n"), /URL: db:\/\/\$\{PASSWORD\}@db/);
    assert.match(printed.join("\n"), /^PASSWORD +\S.* ci$/m);
    await ok("up", "--verbose");
    assert.equal(await seen(), `${KEY}db://${SECOND}@db`);
    await ok("env", "rm", "PASSWORD");
    await ok("stack", "rollback", "--values=restore");
    assert.equal(await seen(), `${KEY}db://${FIRST}@db`);

    const audit = await until("the rollback's entry", async () => {
      const text = await creel(fixture.lab).ok("audit", "--format", "json");
      return text.includes("stack rollback") && text;
    });
    assert.match(audit, /set PASSWORD[\s\S]*rm PASSWORD/);
    for (const path of ["/creel/deployments", "/creel/env"]) printed.push((await ci.call("GET", path)).text);
    for (const path of ["/services", "/tasks", "/secrets"])
      printed.push((await viewer.call("GET", path)).text);
    assert.doesNotMatch([...printed, audit].join("\n"), /marker/);
  });

  it("are neither changed nor taken by those who do not have their stack", async () => {
    await set(new Project(fixture.lab, "blog"), "PASSWORD", "marker-blog", "-p", "blog");
    const change = { Set: [{ Name: "PASSWORD", Value: "other" }] };
    const Spec = { Name: "shop_thief", TaskTemplate: { ContainerSpec: { Image: "busybox" } } };
    const answers = [
      await viewer.call("POST", "/creel/stacks/shop/env", change),
      await ci.call("POST", "/creel/stacks/blog/env", change),
      await ci.call("POST", "/creel/stacks/blog/env", { Remove: ["PASSWORD"] }),
      await ci.call("POST", "/creel/stacks/shop/deploy", { Services: [], ValuesFrom: ["blog"] }),
      await ci.call("POST", "/services/create?valuesFrom=blog", Spec),
    ];
    assert.deepEqual(
      answers.map(({ status }) => status),
      [403, 403, 403, 403, 403],
    );
  });

  it("are not changed by a deployer if an admin has given a service more [long]", async () => {
    await creel(fixture.lab).ok(
      ...[
        "service",
        "create",
        "-d",
        "--replicas",
        "0",
        "--name",
        "shop-admin_tool",
        "--cap-add",
        "SYS_ADMIN",
      ],
      ...["--label", "com.docker.stack.namespace=shop-admin", "busybox"],
    );
    const { text } = await ci.call("POST", "/creel/stacks/shop-admin/env", {
      Set: [{ Name: "A", Value: "b" }],
    });
    assert.match(text, /may not change the variables of the stack shop-admin: an admin has given/);
  });

  it("are in no error of a task [long]", async () => {
    const broken = new Project(fixture.lab, "broken");
    await set(broken, "PASSWORD", "marker-error", "-p", "broken");
    const failing = {
      'command: ["$PASSWORD"]': /exec: "<hidden>"/,
      'command: [sh, -c, "echo wrong $PASSWORD; exit 3"]': /\| wrong <hidden>/,
      'command: sleep 1000, post_start: [{command: [sh, -c, "echo hook $PASSWORD; exit 3"]}]':
        /hook <hidden>/,
    };
    for (const [keys, expected] of Object.entries(failing)) {
      const error = await broken
        .write({ "compose.yaml": `services: {web: {${keys}, ${QUICK}}}` })
        .fails("up");
      assert.match(error, expected);
      assert.doesNotMatch(error + (await broken.ok("why", "stack")), /marker/);
      await broken.ok("down");
    }
    const log = readFileSync(join(fixture.lab.dir, "node1/creeld.log"), "utf8");
    assert.doesNotMatch(log, /marker/);
    assert.match(log, /"service":"broken_web","error":"[^\n]*hook <hidden>/);
  });

  it("are not in the last lines of a task that has an earlier one [long]", async () => {
    const shop = new Project(fixture.lab, "shop-earlier").write({
      "compose.yaml": `services: {web: {command: [sh, -c, "echo old $PASSWORD; sleep 1000"], ${QUICK}}}`,
    });
    await set(shop, "PASSWORD", "marker-old");
    await shop.ok("up");
    await set(shop, "PASSWORD", "marker-new");
    const task = await shop.ok("stack", "ps", "-q", "--no-trunc");
    const lines = async () => (await ci.call("GET", `/tasks/${task}/logs?stdout=1&hideValues=1`)).text;
    assert.match(await until("its line", async () => (await lines()) || false), /old <hidden>/);
  });

  it("are asked for without echo, reach one-off tasks, outlast their stack, and are on no disk [long]", async () => {
    const { lab } = fixture;
    const tool = new Project(lab, "tool").write({
      "compose.yaml": COMPOSE,
      "values.env": "PASSWORD='from $file'",
    });
    const terminal = new Terminal(200, {});
    try {
      terminal.type(`${join(root, "bin/creel")} -H unix://${lab.socket("node1")} env set -p tool KEY`);
      await terminal.shows(/Value of KEY for stack tool:/);
      terminal.type("marker-typed");
      assert.doesNotMatch(await terminal.shows(/Set KEY/), /marker/);
    } finally {
      terminal.close();
    }
    assert.match(await tool.fails("up"), /required variable PASSWORD is missing/);
    assert.doesNotMatch(await tool.fails("env", "set", "PASSWORD=marker"), /marker/);
    assert.match(await tool.fails("env", "set", "PASSWORD"), /the value of PASSWORD is empty/);
    assert.match(await tool.fails("env", "rm", "PASSWORD"), /PASSWORD is not set in the cluster/);
    await tool.ok("env", "set", "--from-file", "values.env");
    const { stdout } = await tool.run([
      "stack",
      "run",
      "-e",
      "PASSWORD",
      "web",
      "sh",
      "-c",
      'echo "$URL $PASSWORD" $(cat /run/secrets/key)',
    ]);
    assert.equal(stdout, "db://from $file@db from $file marker-typed\n");
    await tool.ok("down", "-v", "--force");
    assert.equal(await tool.ok("env", "ls", "-q"), "KEY\nPASSWORD");
    const filesWith = (text: string) =>
      spawnSync("grep", ["-rlF", "-D", "skip", text, join(lab.dir, "node1")], { encoding: "utf8" }).stdout;
    assert.notEqual(filesWith("set KEY"), "", "the search sees the node's files, such as the audit log");
    assert.equal(filesWith("marker-typed"), "");
  });
});

describe("values in a backup of the cluster", () => {
  const fixture = useLab({ nodes: 1 });

  it("are deployed after a restore [long]", async () => {
    const { lab } = fixture;
    const [cli, backup] = [creel(lab), join(lab.dir, "creel.backup")];
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    const shop = new Project(lab, "shop").write({ "compose.yaml": COMPOSE, values: "PASSWORD=one\nKEY=two" });
    await shop.ok("env", "set", "--from-file", "values");
    await cli.ok("cluster", "backup", backup);
    await cli.ok("swarm", "leave", "--force");
    await cli.ok("cluster", "restore", backup, "--advertise-addr", lab.node("node1").address);
    await shop.ok("up");
    assert.equal(await shop.sh("web", "echo $URL $(cat /run/secrets/key)"), "db://one@db two");
  });
});
