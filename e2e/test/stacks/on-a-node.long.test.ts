import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Project } from "../../src/clients/project.ts";
import { addUser } from "../../src/clients/users.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const COMPOSE = `services:
  app: {image: busybox, command: sleep 1000, stop_signal: SIGKILL, restart: always, volumes: [./data:/data]}`;
const UP = ["up", "--probation=0s"];

describe("a missing path of a project on a node", function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 2, managers: 1 });
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
    await new FolderRepository(fixture.lab).init();
  });
  const project = (name: string, node?: string): Project =>
    new Project(fixture.lab, name, node).write({ "compose.yaml": COMPOSE });

  it("is a directory of the first environment, and a volume of the second and of a preview", async () => {
    const shop = project("shop", "node2").write({
      "creel.yaml": `environments:
  production: {context: lab, files: compose.yaml, stack: shop}
  staging: {context: lab, files: compose.yaml, stack: staging}
previews: {context: lab, files: compose.yaml, stack: pr, host: "{name}.preview.internal", copy_from: production}`,
    });
    shop.node = undefined;
    await shop.ok("context", "create", "lab", "--docker", `host=unix://${fixture.lab.socket("node1")}`);
    const sh = (target: string, script: string) =>
      shop.ok("stack", "exec", target, "app", "sh", "-c", script);
    assert.match(
      await shop.ok(...UP, "--environment=production"),
      /\.\/data: creating the directory on node2/,
    );
    await sh("--environment=production", "echo production > /data/file");
    assert.equal(readFileSync(join(shop.dir, "data/file"), "utf8"), "production\n");
    assert.match(await shop.ok(...UP, "--environment=production"), /Nothing to change/);

    assert.match(await shop.ok(...UP, "--environment=staging"), /\.\/data: creating volume staging_data-/);
    assert.match(await sh("--environment=staging", "ls /data; echo empty"), /^empty/);

    await shop.ok("-c", "lab", "backup", "run");
    await shop.ok("-c", "lab", "preview", "update", "--allow-copy", "pr=shop");
    assert.match(await shop.ok(...UP, "--preview=a"), /starts as a copy of the backup of \S+shop\/data/);
    assert.match(await sh("--preview=a", "cat /data/file; echo preview > /data/file"), /^production/);
    assert.equal(readFileSync(join(shop.dir, "data/file"), "utf8"), "production\n");
  });

  it("stays the first stack's after a deployment from a laptop", async () => {
    const compose = { "compose.yaml": COMPOSE.replace("]", ", ../outside:/outside]") };
    const server = project("server/notes", "node2").write(compose);
    await server.ok(...UP);
    await project("laptop/notes")
      .write(compose)
      .ok(...UP);
    const output = await server.ok(...UP, "-p", "notes-staging");
    assert.match(output, /\.\/data: creating volume/);
    assert.match(output, /\.\.\/outside: creating volume/);
  });

  it("stays on its node as a volume with o: bind, and as a bind mount again", async () => {
    const server = project("server/films", "node2");
    const path = join(server.dir, "data");
    const asVolume = `${COMPOSE.replace("./data", "v")}
volumes: {v: {driver_opts: {type: none, o: bind, device: ${path}}}}`;
    await server.ok(...UP);
    for (const compose of [asVolume, COMPOSE]) {
      await server.write({ "compose.yaml": compose }).ok(...UP);
      const nodes = await server.ok("service", "ps", "films_app", "--format={{.Node}}");
      assert.deepEqual(new Set(nodes.split("\n")), new Set(["node2"]));
    }
  });

  it("is backed up and restored as an external volume with o=bind", async () => {
    const server = project("server/music", "node2").write({
      "compose.yaml": `${COMPOSE.replace("./data", "music").replace("restart:", "deploy: {placement: {constraints: [node.hostname==node2]}}, restart:")}
volumes: {music: {external: true}}`,
    });
    const [socket, file] = [`unix://${fixture.lab.socket("node2")}`, join(server.dir, "songs/file")];
    server.write({ "songs/file": "old" });
    await server.ok(
      "-H",
      socket,
      "volume",
      "create",
      "-o",
      "type=none",
      "-o",
      "o=bind",
      "-o",
      `device=${server.dir}/songs`,
      "music",
    );
    await server.ok(...UP);
    await until("it is in the backup", async () =>
      /^music: backed up/m.test(await server.ok("backup", "run")),
    );
    server.write({ "songs/file": "new" });
    const contents = async () => [
      readFileSync(file, "utf8"),
      await server.ok("stack", "exec", "app", "cat", "/data/file"),
    ];
    assert.match(await server.ok("backup", "restore", "music"), /songs\.replaced-/);
    assert.deepEqual(await contents(), ["old", "old"]);
    await server.ok("backup", "undo", "music");
    assert.deepEqual(await contents(), ["new", "new"]);
    await server.ok("down");
  });

  it("needs no grant for the stack's deployer, unless it is outside the project", async () => {
    const { lab } = fixture;
    const compose = (version: number, more = "") => ({
      "compose.yaml": COMPOSE.replace("1000", `100${version}`).replace("]", `, ./conf:/conf:ro${more}]`),
    });
    const server = project("server/wiki", "node2").write(compose(1));
    await server.ok(...UP);
    await server.sh("app", "echo pages > /data/file; ln -s / /data/link");
    await server.write(compose(2)).ok(...UP);
    const config = join(lab.dir, "projects", ".docker");
    mkdirSync(config, { recursive: true });
    await addUser(lab, config, "ci", "--role", "deployer", "--stack", "wiki");
    const ci = Object.assign(project("ci/wiki"), { node: undefined });
    const up = ["-c", "ci", ...UP];
    for (const version of [3, 4]) assert.match(await ci.write(compose(version)).ok(...up), /is complete/);
    assert.equal(await ci.ok("-c", "ci", "stack", "exec", "app", "cat", "/data/file"), "pages");
    assert.match(await ci.write(compose(4, ", ./data/link:/host")).fails(...up), /could be a link/);

    const outside = compose(5, ", ../photos:/photos");
    await server.write(outside).ok(...UP);
    const refusal = await ci.write(compose(6, ", ../photos:/photos")).fails(...up);
    const grant = /needs: creel (user grant ci --path \S+server\/photos)\)/.exec(refusal)?.[1];
    await server.ok(...(grant ?? assert.fail(refusal)).split(" "));
    await ci.ok(...up);
  });

  it("is created on that node by a one-off task", async () => {
    const tool = project("tool", "node2");
    await tool.ok("compose", "run", "--rm", "-T", "app", "sh", "-c", "echo seeded > /data/file");
    await tool.ok(...UP);
    assert.equal(await tool.sh("app", "cat /data/file"), "seeded");
    assert.match(await tool.fails("stack", "run", "-v", "./typo:/t", "app", "true"), /typo does not exist/);
  });

  it("stays the volume of a stack that has one, and else gets that volume's backup", async () => {
    const [laptop, server] = [project("laptop/blog"), project("server/blog", "node2")];
    const volume =
      /creating volume (\S+) on the task's node/.exec(await laptop.ok(...UP))?.[1] ?? assert.fail();
    await laptop.sh("app", "echo posts > /data/file");
    await laptop.ok("backup", "run", volume);
    await laptop.ok("down");
    await server.ok(...UP);
    assert.equal(await server.sh("app", "cat /data/file"), "posts");
    assert.ok(!existsSync(join(server.dir, "data")));

    await server.ok("down", "--all-volumes", "--force");
    await until("it is gone", async () => !(await server.ok("volume", "ls", "--cluster")).includes(volume));
    assert.match(await server.ok(...UP), /creating the directory/);
    await server.ok("backup", "restore", volume);
    await until("the task has its data", async () => (await server.sh("app", "cat /data/file")) === "posts");
  });
});
