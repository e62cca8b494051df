import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";

const compose = (version: number): string => `services:
  web:
    image: busybox
    command: sh -c "echo started; exec sleep 10000"
    stop_signal: SIGKILL
    environment: {VERSION: "${version}"}
    volumes: ["data:/data"]
    deploy: {update_config: {monitor: 100ms}}
volumes: {data: {}}`;

describe("the conventions of the command line", function () {
  this.timeout(600_000);
  const fixture = useLab({ nodes: 1 });
  let shop: Project;
  const get = <T>(path: string): Promise<T> => fixture.lab.rest("node1").get<T>(path);

  async function output(line: string, { status = 0, input = "", project = shop } = {}): Promise<string> {
    const { code, stdout, stderr } = await project.run(line.split(/\s+/), input);
    assert.equal(code, status, `${line}: ${stdout}${stderr}`);
    return stdout.trim();
  }

  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
    shop = new Project(fixture.lab, "shop");
    for (const version of [1, 2])
      await shop.write({ "compose.yaml": compose(version) }).ok("up", "-q", "--probation", "0s");
    shop.write({ "compose.yaml": compose(3) });
  });

  it("print JSON with either flag", async () => {
    for (const [line, field] of [
      ["status --format json", "Healthy"],
      ["backup status --json", "Problems"],
      ["preview settings --format json", "MaxPreviews"],
      ["node ls --json", "Hostname"],
      ["top --json web", "Processes"],
    ] as const)
      assert.ok(field in JSON.parse((await shop.run(line.split(" "))).stdout), line);
  });

  it("change nothing with --dry-run", async () => {
    const state = (): Promise<unknown> =>
      Promise.all(
        ["/services", "/nodes", "/creel/deployments", "/creel/procedures"].map(async (path) =>
          (await get<{ ID?: string; Spec?: object }[]>(path)).map(({ ID, Spec }) => [ID, Spec]),
        ),
      );
    const before = await state();
    for (const line of [
      "up",
      "stack deploy -c compose.yaml shop",
      "stack rollback",
      "compose scale web=0",
      "service rm shop_web",
      "down web",
      "stack rm shop",
    ])
      assert.match(JSON.stringify(JSON.parse(await output(`${line} --dry-run --json`))), /shop_web/, line);
    assert.match(await output("--dry-run down -v --yes"), /^Would remove volume shop_data on node1$/m);
    assert.match(await output("node drain --dry-run node1", { status: 2 }), /^Fits: no$/m);
    assert.deepEqual(await state(), before);
  });

  it("take a project's services in ps, logs, cp and restart", async () => {
    const task = JSON.parse(await output("ps --json web"));
    assert.equal(task.Name, "shop_web.1");
    assert.match(await output("logs --no-log-prefix"), /^started$/m);
    assert.match(await output(`logs ${task.ID}`), /started$/m);
    await output("cp compose.yaml web:/data/file");
    await output("restart web");
    assert.notEqual(JSON.parse(await output("ps --project-name shop --json")).ID, task.ID);
    await output("-p shop cp web.1:/data/file copy");
    assert.equal(readFileSync(join(shop.dir, "copy"), "utf8"), compose(3));
    assert.equal(await output("exec -T web cat", { input: "piped" }), "piped");
  });

  it("copy to every replica with compose cp, and warn if cp reaches only one", async () => {
    await output("compose scale web=2");
    try {
      await output("compose cp compose.yaml web:/copied");
      for (const slot of [1, 2])
        assert.equal(
          (await output(`compose exec -T --index ${slot} web cat /copied`)).trim(),
          compose(3).trim(),
        );
      assert.match((await shop.run(["cp", "compose.yaml", "web:/one"])).stderr, /only one of the 2 replicas/);
    } finally {
      await output("compose scale web=1");
    }
  });

  it("prefer a container with the same name", async () => {
    const tasks = await output("compose ps -q");
    await output("create --name web --network none busybox sleep 10000");
    try {
      assert.equal(await output("restart web"), "web");
      assert.ok((await get<{ State: { Running: boolean } }>("/containers/web/json")).State.Running);
      assert.equal(await output("compose ps -q"), tasks);
    } finally {
      await output("rm -f web");
    }
  });

  it("read stdin for -, and remove what ls -q prints", async () => {
    const project = new Project(fixture.lab, "blog").write({
      "compose.yaml": compose(1),
      "creel.yaml": 'previews: {stack: blog-preview, files: compose.yaml, host: "{name}.internal"}',
    });
    await output("env set --from-file -", { project, input: "A=1\nB=2\n" });
    await output("up -q --preview fix/login", { project });
    assert.match(await output("down --preview fix/login --dry-run", { project }), /^Would remove preview/);
    for (const [group, expected] of Object.entries({ env: "A\nB", preview: "fix/login" })) {
      const names = await output(`${group} ls -q`, { project });
      assert.equal(names, expected);
      await output(`${group} rm ${names}`, { project });
      assert.equal(await output(`${group} ls -q`, { project }), "");
    }
    assert.equal(await output("ls -q"), "shop");
  });
});
