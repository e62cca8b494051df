import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { globSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { Project } from "../../src/clients/project.ts";
import { Terminal } from "../../src/clients/terminal.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { eventually } from "../../src/wait.ts";

const UP = ["up", "--probation=0s"];
const RUNS = "image: busybox, restart: always, stop_signal: SIGKILL";
const IDLE = `${RUNS}, command: sleep 1000`;
const serves = (port: number): string => `${RUNS}, command: "busybox httpd -f -p ${port}"`;

describe("a deployment that would lose or expose something", function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 1 });
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });
  const project = (name: string, compose = ""): Project =>
    new Project(fixture.lab, name).write({ "compose.yaml": compose });
  const withVolume = (name: string, labels = ""): Record<string, string> => ({
    "compose.yaml": `services: {db: {${IDLE}, volumes: ["${name}:/data"], deploy: {labels: {${labels}}}}}
volumes: {${name}: {}}`,
  });

  it("is refused for a renamed volume and for an outdated one, and is listed once it is accepted", async () => {
    const blog = project("blog");
    await blog.write(withVolume("old")).ok(...UP);
    await blog.sh("db", "echo posts > /data/file");
    const refusal = /blog_db would get volume blog_new in place of its data.*--accept-loss data:old:new\n/s;
    assert.match(await blog.write(withVolume("new")).fails(...UP, "--yes", "--now"), refusal);
    const plan = await blog.run(["up", "--dry-run"]);
    assert.match(plan.stdout, /^Losses:\n +data:old:new: .*^Changes:/ms);
    assert.deepEqual([plan.code, refusal.test(plan.stderr)], [1, true]);
    assert.equal(await blog.sh("db", "cat /data/file"), "posts");

    const label = "creel.accept-loss: 'data:old:new'";
    assert.match(
      await blog.write(withVolume("new", label)).ok(...UP, "--strict"),
      /data:old:new \(accepted\)/,
    );
    const [last] = await fixture.lab.rest("node1").get<unknown[]>("/creel/deployments?stack=blog");
    assert.partialDeepStrictEqual(last, { Number: 2, Losses: [{ Name: "data:old:new", Accepted: true }] });
    await eventually("the audit log has both", async () =>
      assert.match(
        await blog.ok("audit", "--format={{.Detail}}"),
        /loss not accepted: data:old:new.*accepted the loss data:old:new/s,
      ),
    );

    assert.match(await blog.write(withVolume("old", label)).fails(...UP), /--accept-loss data:new:old\n/);
    await blog.ok(...UP, "--accept-loss", "data:new:old");
    assert.equal(await blog.sh("db", "cat /data/file"), "posts");
  });

  it("is refused for a second writer of a database's files", async () => {
    const compose = (deploy: string): Record<string, string> => ({
      "compose.yaml": `services: {db: {${IDLE}, volumes: ["data:/var/lib/mysql"], deploy: {${deploy}}}}
volumes: {data: {}}`,
    });
    const forum = project("forum");
    await forum.write(compose("")).ok(...UP);
    for (const deploy of ["replicas: 2", "update_config: {order: start-first}"])
      assert.match(await forum.write(compose(deploy)).fails(...UP), /--accept-loss shared:data\n/);
    await forum.write(compose("replicas: 2")).ok(...UP, "--accept-loss", "shared:data");
    await forum.write(compose("replicas: 3")).ok(...UP);
    await forum.ok("down");
  });

  it("is refused for a volume at another path, a renamed service, and another volume after down", async () => {
    const compose = (key: string, mount: string): Record<string, string> => ({
      "compose.yaml": `services: {${key}: {${IDLE}, volumes: ["${mount}"]}}\nvolumes: {old: {}, new: {}}`,
    });
    const shop = project("order");
    await shop.write(compose("db", "old:/data")).ok(...UP);
    await shop.sh("db", "echo orders > /data/file");
    assert.match(
      await shop.write(compose("db", "old:/srv")).fails(...UP),
      /--accept-loss data:old@\/data:old@\/srv\n/,
    );
    assert.match(
      await shop.write(compose("store", "new:/data")).fails(...UP),
      /--accept-loss data:old:new\n/,
    );
    for (const down of [["down", "db"], ["down"]]) {
      await shop.write(compose("db", "old:/data")).ok(...down);
      assert.match(await shop.write(compose("db", "new:/data")).fails(...UP), /--accept-loss data:old:new\n/);
      await shop.write(compose("db", "old:/data")).ok(...UP);
    }
    await shop.write(compose("store", "old:/data")).ok(...UP, "--prune");
    assert.equal(await shop.sh("store", "cat /data/file"), "orders");
    await shop.ok("down", "--volumes", "--yes");
    await shop.write(compose("store", "new:/data")).ok(...UP);
  });

  it("is refused for a label, a port and a config that fall back, also if a built service is renamed", async () => {
    const compose = (key: string): Record<string, string> => ({
      "compose.yaml": `services:
  ${key}: {build: ., command: sleep 1000, restart: always, stop_signal: SIGKILL, configs: [cf], labels: {team: $TEAM}, ports: ["\${BIND:-0.0.0.0}:8099:80"]}
configs: {cf: {content: "pw=\${CF:-dev}"}}`,
    });
    const app = project("keys").write({
      Dockerfile: "FROM busybox",
      ".env": "TEAM=a\nBIND=127.0.0.1\nCF=real",
    });
    await app.write(compose("web")).ok(...UP);
    rmSync(join(app.dir, ".env"));
    for (const key of ["web", "app"])
      assert.match(
        await app.write(compose(key)).fails(...UP, "--prune"),
        /^ +--accept-loss value:TEAM --accept-loss value:BIND --accept-loss value:CF$/m,
      );
  });

  it("asks once in a terminal", async () => {
    const wiki = project("wiki");
    await wiki.write(withVolume("old")).ok(...UP);
    wiki.write(withVolume("new"));
    const mounted = () => wiki.ok("service", "inspect", "--format={{json .Spec.TaskTemplate}}", "wiki_db");
    for (const [answer, status, volume] of [
      ["n", 1, /wiki_old/],
      ["y", 0, /wiki_new/],
    ] as const) {
      const terminal = new Terminal(300, {
        DOCKER_HOST: `unix://${fixture.lab.socket("node1")}`,
        PATH: process.env.PATH ?? "",
      });
      try {
        terminal.type(`cd ${wiki.dir}; ${join(root, "bin/creel")} ${UP.join(" ")} -q; echo status $?`);
        await terminal.shows(/data:old:new[\s\S]*Continue\? \[y\/N\]/);
        terminal.type(answer);
        await terminal.shows(new RegExp(`^status ${status}$`, "m"));
      } finally {
        terminal.close();
      }
      assert.match(await mounted(), volume);
    }
  });

  it("is not refused for a path that --reset-path names", async () => {
    const compose = (more: string): string => `services: {app: {${IDLE}, volumes: [${more}]}}`;
    const site = project("site", compose("./dist:/dist")).write({ "dist/page": "1" });
    await site.ok(...UP);
    site.write({
      "compose.yaml": compose("{type: bind, source: ./dist, target: /dist, x-creel-kind: configuration}"),
    });
    assert.match(await site.ok(...UP, "--reset-path=./dist"), /data:dist-\S+:none \(accepted\)/);
  });

  it("is refused for a missing .env file, but not for an edited default or an empty value", async () => {
    const compose = (level: string): Record<string, string> => ({
      "compose.yaml": `services:
  web: {${IDLE}, environment: {SECRET_KEY: "\${SECRET_KEY:-insecure}", TOKEN: $TOKEN, LEVEL: "\${LEVEL:-${level}}"}}`,
    });
    const shop = project("values").write({ ...compose("info"), ".env": "SECRET_KEY=marker\nTOKEN=marker" });
    await shop.ok(...UP);
    rmSync(join(shop.dir, ".env"));
    const refusal = await shop.fails(...UP);
    assert.match(refusal, /^ +--accept-loss value:SECRET_KEY --accept-loss value:TOKEN$/m);
    assert.doesNotMatch(refusal, /marker/);
    await shop.write({ ...compose("debug"), ".env": "SECRET_KEY=marker\nTOKEN=" }).ok(...UP);
    assert.equal(await shop.sh("web", "echo $SECRET_KEY:$TOKEN:$LEVEL"), "marker::debug");
  });

  it("is refused if the stored variables replace an env file, and lack one of its variables", async () => {
    const compose = (source: string): string => `services: {web: {${IDLE}, ${source}}}`;
    const mail = project("mail", compose("env_file: .env")).write({ ".env": "TOKEN=marker" });
    await mail.ok(...UP);
    mail.write({ "compose.yaml": compose("x-creel-stored-env: true") });
    assert.match(await mail.fails(...UP), /TOKEN is not in creel env.*--accept-loss value:TOKEN\n/s);
    await mail.ok("env", "set", "--from-file", ".env");
    await mail.ok(...UP);
    await mail.ok("env", "rm", "TOKEN");
    await mail.ok(...UP);
    assert.equal(await mail.sh("web", "echo [$TOKEN]"), "[]");
  });

  it("is refused for a database's port, unless the port is declared or the cluster is a lab", async () => {
    const ports = (port: string): Record<string, string> => ({
      "compose.override.yaml": `services: {db: {ports: ["${port}"]}}`,
    });
    const crm = project("crm", `services: {db: {${serves(5432)}}}`).write(ports("5432:5432"));
    assert.match(await crm.fails(...UP), /write 0\.0\.0\.0:5432:5432.*--accept-loss open:db:5432\n/s);
    assert.equal(await crm.ok("service", "ls", "-q", "--filter=name=crm_db"), "");

    crm.node = undefined;
    await crm.ok("context", "create", "lab", "--docker", `host=unix://${fixture.lab.socket("node1")}`);
    await crm.fails("-c", "lab", "up", "--dry-run");
    // as `creel lab up` marks its context
    for (const file of globSync(join(fixture.lab.dir, "projects/.docker/contexts/meta/*/meta.json")))
      writeFileSync(
        file,
        JSON.stringify({
          ...JSON.parse(readFileSync(file, "utf8")),
          Metadata: { CreelLab: fixture.lab.dir },
        }),
      );
    await crm.ok("-c", "lab", "up", "--dry-run");
    crm.node = "node1";

    await crm.write(ports("0.0.0.0:5432:5432")).ok(...UP);
    await crm.write(ports("5432:5432")).ok("up", "--dry-run");
  });

  it("is refused for a site without its allow list", async () => {
    const compose = (more: string): string => `services:
  web: {${serves(80)}, deploy: {labels: {creel.http.hosts: admin.internal, creel.http.port: "80", creel.check: none, ${more}}}}`;
    const admin = project("admin", compose("creel.http.allow: 10.0.0.0/8"));
    await admin.ok(...UP);
    assert.match(
      await admin.write({ "compose.yaml": compose("") }).fails(...UP),
      /open:admin\.internal:allow/,
    );
    await admin.ok(...UP, "--accept-loss=open:admin.internal:allow");
  });

  it("is refused from another repository with the same folder name, and so is down", async () => {
    const checkout = (folder: string, origin: string, service: string): Project => {
      const app = project(`${folder}/app`, `services: {${service}: {${IDLE}}}`);
      execFileSync("git", ["init", "--quiet"], { cwd: app.dir });
      execFileSync("git", ["remote", "add", "origin", origin], { cwd: app.dir });
      return app;
    };
    await checkout("laptop", "git@git.example:team/shop.git", "web").ok(...UP);
    const ci = checkout("ci", "https://git.example/team/shop", "web");
    await ci.ok(...UP);
    const other = checkout("other", "git@git.example:team/blog.git", "blog");
    const accept = "--accept-loss=project:git.example/team/blog";
    for (const command of ["up --prune --yes", "down --yes", "down web", "down --dry-run"])
      assert.match(
        await other.fails(...command.split(" ")),
        /--project NAME.*--accept-loss project:git\.example\/team\/blog/s,
      );
    assert.equal(await ci.ok("stack", "services", "--format={{.Name}}"), "app_web");

    await other.ok(...UP, accept);
    await ci.ok("up", "--dry-run");
    assert.match(await other.ok("down"), /Removing service app_web/);
  });
});
