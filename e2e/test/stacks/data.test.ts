import assert from "node:assert/strict";
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { Terminal } from "../../src/clients/terminal.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const IDLE = "image: busybox, command: sleep 1000, stop_signal: SIGKILL";
const QUICK = "update_config: {monitor: 100ms}";
const service = (more: string, deploy = "") => `{${IDLE}, deploy: {${QUICK}${deploy}}, ${more}}`;

describe("the data of a stack", function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 2, managers: 1 });
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });
  const project = (name: string, files: Record<string, string | Buffer>, node?: string) =>
    new Project(fixture.lab, name, node).write(files);

  it("stays as the cluster has it, while source in a folder that is written to gets its changes [long]", async () => {
    const app = service(
      "user: app, volumes: [./uploads:/uploads, ./data:/data, ./src:/src]",
      ", placement: {constraints: [node.hostname==node2]}",
    );
    const code = { "compose.yaml": `services: {app: ${app}}`, "src/a": "1", "src/old": "1" };
    const laptop = project("laptop/shop", { ...code, "uploads/photo": "photo ", "data/app.db": "seed " });
    assert.match(
      await laptop.ok("up"),
      /^Stack shop on .*, from compose\.yaml\n[\s\S]*\.\/data: uploading 1 file to volume \S+ as initial data/m,
    );
    await laptop.sh("app", "echo rows >> /data/app.db; echo cache > /src/cache");

    const www = service("volumes: [./data/thumbs:/www:ro]");
    const checkout = project("checkout/shop", {
      ...code,
      "compose.yaml": `services: {app: ${app}, www: ${www}}`,
      "src/a": "2",
      "uploads/.gitkeep": "",
    });
    rmSync(join(checkout.dir, "src/old"));
    assert.match(
      await checkout.ok("up"),
      /last deployed from .*laptop\/shop, and this is[\s\S]*\.\/src: keeping old.* use --overwrite \.\/src/,
    );
    assert.equal(await checkout.sh("app", "cat /src/a /src/old"), "21");
    assert.match(await checkout.ok("up", "--overwrite", "./src"), /\.\/src: deleting old/);
    assert.equal(
      await checkout.sh("app", "echo thumb > /data/thumbs/t; cat /uploads/* /data/app.db /src/*"),
      "photo seed rows\n2cache",
    );
    assert.equal(await checkout.sh("www", "cat /www/t"), "thumb");

    laptop.write({ "data/app.db": Buffer.alloc(17 << 20), "src/a": "2" });
    rmSync(join(laptop.dir, "src/old"));
    assert.match(
      await laptop.ok("up", "app"),
      /Nothing to change[\s\S]*\.\/data: using the data in volume .*; local files are not uploaded/,
    );

    const volume = /shop_data-\w+-sent/.exec(await laptop.ok("volume", "ls", "--cluster"))![0];
    await laptop.write({ "more/added": "added" }).ok("volume", "cp", "more/.", `${volume}:/thumbs`);
    assert.equal(await checkout.sh("www", "cat /www/added"), "added");
    await laptop.ok("down");
    await laptop.ok("volume", "cp", `${volume}:/`, "copy");
    assert.equal(readFileSync(join(laptop.dir, "copy/app.db"), "utf8"), "seed rows\n");
    assert.match(
      await laptop.fails("volume", "cp", `${volume}:/none`, "."),
      /file \/none in volume shop_data/,
    );
    assert.match(await laptop.fails("volume", "cp", "more", "typo:/"), /the cluster has no volume typo/);
    const node2 = docker(fixture.lab, "node2");
    await until(
      "nothing of the copies is left",
      async () => !/creel-copy/.test((await node2.ok("ps", "-a")) + (await node2.ok("images"))),
    );
  });

  it("in a folder of a node keeps its tasks there, also through a drain [long]", async () => {
    const folder = join(fixture.lab.dir, "srv");
    mkdirSync(folder);
    for (const { name } of fixture.lab.nodes)
      fixture.lab.exec(name, ["mount", "-t", "tmpfs", "none", folder]);
    const mount = `{type: bind, source: ${folder}/db, target: /db, bind: {create_host_path: true}}`;
    const file = (more = "") => ({
      "compose.yaml": `services: {db: ${service(`volumes: [${mount}]`, more)}}`,
    });
    const tied = project("tied", file(", placement: {constraints: [node.hostname==node2]}"));
    assert.match(await tied.ok("up"), /srv\/db: creating the directory on the task's node/);
    await tied.sh("db", "echo rows > /db/file");
    fixture.lab.exec("node1", ["mkdir", `${folder}/db`]);
    await tied.write(file()).ok("up", "-q");

    const reason = /its data is in \S+srv\/db on node2/;
    assert.match(await tied.fails("node", "retire", "--dry-run", "node2"), reason);
    assert.match(await tied.ok("node", "drain", "node2"), /tied_db cannot run while node2 is drained/);
    await until("the task waits", async () => reason.test(await tied.ok("why", "tied_db")));
    await tied.ok("node", "update", "--availability", "active", "node2");
    await until("it has its data", async () => (await tied.sh("db", "cat /db/file")) === "rows");

    await tied.ok("node", "drain", "node2");
    await until("the task waits", async () => reason.test(await tied.ok("why", "tied_db")));
    assert.match(
      await tied.ok("up", "--reset-path", `${folder}/db`),
      /the existing data stays on the previous node/,
    );
    await until("it has the other folder", async () => (await tied.sh("db", "ls /db; echo .")) === ".");
    await tied.ok("node", "update", "--availability", "active", "node2");
    await tied.ok("down");
  });

  it("in a writable file outlives its task, and is replaced only on request", async () => {
    const project = new Project(fixture.lab, "settings").write({
      "compose.yaml": `services:
  app: {image: busybox, command: sleep 1000, user: "1000", stop_signal: SIGKILL, restart: always, volumes: ["./users.yml:/app/users.yml"]}`,
      "users.yml": "ann\n",
    });
    const up = ["up", "--probation=0s"];
    await project.ok(...up);
    await project.write({ "users.yml": "bob\n" }).ok(...up);
    await project.sh("app", "echo saved >>/app/users.yml");
    await project.ok("down");
    await project.ok(...up);
    assert.match(
      await project.write({ "users.yml": "eve\n" }).fails(...up),
      /users\.yml: your local change conflicts/,
    );
    assert.equal(await project.sh("app", "cat /app/users.yml"), "bob\nsaved");
    await project.ok(...up, "--overwrite=./users.yml");
    assert.equal(await project.sh("app", "cat /app/users.yml"), "eve");
    assert.match(
      await project.ok("down", "--volumes", "--yes"),
      /stays: it stores the mounted path \.\/users\.yml/,
    );
    await project.ok(...up);
    await project.sh("app", "echo again >>/app/users.yml");
    await project.ok("down", "--volumes", "--yes");
    await project.ok(...up);
    assert.equal(await project.sh("app", "cat /app/users.yml"), "eve\nagain");
    assert.match(await project.ok("down", "--all-volumes", "--yes"), /Removing volume settings_/);
  });

  it("in a named volume is shared by the replicas of a first deployment", async () => {
    const web = service('volumes: ["uploads:/uploads"]', ", replicas: 2");
    const site = project("uploads", { "compose.yaml": `services: {web: ${web}}\nvolumes: {uploads: {}}` });
    await site.ok("up", "-q");
    const nodes = (await site.ok("service", "ps", "--format={{.Node}}", "uploads_web")).split("\n");
    assert.deepEqual([nodes.length, new Set(nodes).size], [2, 1]);
    await site.ok("down", "-v", "--yes");
  });

  it("in an external volume is found, although its node has only just created it", async () => {
    for (const node of ["node1", "node2"]) {
      const name = `imported-${node}`;
      const app = service(`volumes: ["${name}:/data"]`);
      const site = project(`import-${node}`, {
        "compose.yaml": `services: {app: ${app}}\nvolumes: {${name}: {external: true}}`,
      });
      await fixture.lab.rest(node).post("/volumes/create", { Name: name });
      writeFileSync(join(fixture.lab.dir, node, "data/volumes", name, "_data/file"), node);
      await site.ok("up", "-q");
      assert.equal(await site.sh("app", "cat /data/file"), node);
      await site.ok("down");
    }
  });

  it("follows a renamed directory with up and not with restart, and keeps what the task wrote there", async () => {
    const site = project("renames", {
      "compose.yaml": `services: {app: ${service("volumes: [./src:/src]")}}`,
      "src/old/changed": "1",
      "src/old/lib/same": "2",
    });
    await site.ok("up", "-q");
    await site.sh("app", "echo task > /src/old/changed; echo task > /src/old/written");
    renameSync(join(site.dir, "src/old"), join(site.dir, "src/new"));
    assert.match(await site.ok("compose", "restart", "app"), /app restarts without your changes to \.\/src/);
    await site.ok("up", "-q");
    assert.equal(
      await site.sh("app", "cd /src; echo old/*; cat old/* new/changed new/lib/same"),
      "old/changed old/written\ntask\ntask\n12",
    );
    await site.ok("down", "-v", "--yes");
  });

  it("in anonymous volumes goes to the next task, also from one that had them without a name", async () => {
    const files = project("anonymous", {
      Dockerfile: "FROM busybox\nRUN mkdir /image; echo image > /image/file\nVOLUME /image\n",
    });
    await files.ok("build", "-q", "-t", "keeper", ".");
    const version = (n: number) => ({
      "compose.yaml": `services: {app: ${service(`volumes: [/own], environment: [V=${n}]`).replace("busybox", "keeper")}}`,
    });
    await docker(fixture.lab).ok(
      "stack",
      "deploy",
      "-d",
      "-c",
      join(files.write(version(1)).dir, "compose.yaml"),
      "anonymous",
    );
    await until("it runs", () => files.sh("app", "echo 1 >> /own/file; echo 1 >> /image/file; echo done"));
    await files.write(version(2)).ok("up", "-q");
    await files.sh("app", "echo 2 >> /own/file");
    await files.write(version(3)).ok("up", "-q");
    assert.equal(await files.sh("app", "cat /own/file /image/file; echo $V"), "1\n2\nimage\n1\n3");
    assert.match(await files.ok("up", "-q"), /^Nothing to change/);
    await files.ok("down", "-v", "--force");
    await until(
      "its volumes are gone",
      async () => !/anonymous_/.test(await files.ok("volume", "ls", "--cluster")),
    );
  });

  it("is not sent, and no port is opened, before a user on a terminal has agreed [long]", async () => {
    const notes = project("notes", {
      "compose.yaml": `services: {web: ${service("hostname: web")}}`,
      "src/.env": "KEY=1",
    });
    await notes.ok("up", "-q");
    const override = join(notes.dir, "compose.override.yaml");
    writeFileSync(override, 'services: {web: {ports: ["8080:8080"], volumes: ["./src:/app"]}}');
    const told =
      /^Stack notes on .*, from compose\.yaml, compose\.override\.yaml\n.*last deployment was from compose\.yaml, and.*\n +publishing port 8080\/tcp on every node.*\n +\.\/src: uploading .* the upload includes \.env\n/;
    assert.match(await notes.ok("plan", "up"), told);
    const terminal = new Terminal(300, {
      DOCKER_HOST: `unix://${fixture.lab.socket("node1")}`,
      PATH: process.env.PATH ?? "",
    });
    try {
      terminal.type(`cd ${notes.dir}; ${join(root, "bin/creel")} up; echo status $?`);
      await terminal.shows(/port 8080[\s\S]*Continue\? \[y\/N\]/);
      terminal.type("n");
      await terminal.shows(/^status 1$/m);
      assert.doesNotMatch(await creel(fixture.lab).ok("service", "ls"), /8080/);
      terminal.type(`clear; ${join(root, "bin/creel")} up --yes -d; echo status $?`);
      await terminal.shows(/^status 0$/m);
    } finally {
      terminal.close();
    }
    await until("it is sent", () => notes.sh("web", "cat /app/.env"));
    rmSync(override);
    assert.match(await notes.fails("up", "-q"), /notes_web would run without its data in volume notes_src-/);
    await notes.ok("down", "--all-volumes", "--force");
  });
});
