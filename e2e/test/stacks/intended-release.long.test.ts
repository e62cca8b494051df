import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildImage } from "../../../tools/src/image.ts";
import { redisFiles } from "../../src/apps/storefront.ts";
import { Project } from "../../src/clients/project.ts";
import { addUser } from "../../src/clients/users.ts";
import { busyboxFiles, busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { TestRegistry } from "../../src/servers/registry.ts";
import { until } from "../../src/wait.ts";

const UP = ["up", "--probation=0s"];
const RUNS = "command: sleep 1000, restart: always, stop_signal: SIGKILL";

describe("creel up deploys what the user meant", function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 1, flags: ["--insecure-registry", "10.213.0.0/16"] });
  before(async () => {
    takeOffline(fixture.lab);
    const redis = await buildImage({ tag: "redis:7", files: [...busyboxFiles(), ...redisFiles()] });
    await loadEverywhere(fixture.lab, [await busyboxImage(), redis]);
  });

  it("looks up a private tag with the stored login, and fails if a requested pull does", async () => {
    const { lab } = fixture;
    const registry = await TestRegistry.start(lab, { users: { me: "password", you: "other" } });
    const push = async (version: string) => {
      const files = [...busyboxFiles(), { path: "version", content: Buffer.from(version) }];
      writeFileSync(join(lab.dir, "private.tar"), await buildImage({ tag: "private:1", files }));
      registry.put(`docker-archive:${join(lab.dir, "private.tar")}`, "private:1");
    };
    const shop = new Project(lab, "private").write({
      "compose.yaml": `services: {app: {image: "${registry.address}/private:1", volumes: [/data], ${RUNS}}}`,
    });
    const pull = [...UP, "--pull", "always"];
    await push("1");
    await shop.ok("login", "-u", "me", "-p", "password", registry.address);
    assert.match(await shop.fails(...pull), /app: cannot pull .*--with-registry-auth/);
    await shop.ok(...UP, "--with-registry-auth");
    const task = await shop.ok("ps", "-q");
    await shop.ok("login", "-u", "you", "-p", "other", registry.address);
    await shop.ok(...UP, "--with-registry-auth");
    assert.equal(await shop.ok("ps", "-q"), task, "a new login restarts nothing");
    await shop.ok("logout", registry.address);
    await push("2");
    await shop.ok(...UP);
    assert.equal(await shop.sh("app", "cat /version"), "2");

    const config = join(lab.dir, "projects", ".docker");
    mkdirSync(config, { recursive: true });
    await addUser(lab, config, "ci", "--role", "deployer", "--stack", "private");
    await addUser(lab, config, "other", "--role", "deployer", "--stack", "other").then(async ({ call }) => {
      const path = `/distribution/${registry.address}/private:1/json?stack=private`;
      assert.equal((await call("GET", path)).status, 401);
    });
    await push("3");
    shop.node = undefined;
    await shop.ok("-c", "ci", ...pull);
    shop.node = "node1";
    assert.equal(await shop.sh("app", "cat /version"), "3");

    await registry.stop();
    assert.match(await shop.fails(...pull), /app: cannot pull .*\n.*--pull missing/);
    assert.match(await shop.fails(...UP), /app: cannot pull .*\n.*--pull missing/);
    assert.match(await shop.ok(...UP, "--pull", "missing"), /Nothing to change/);
  });

  it("keeps public images on their data and during an outage, and pulls the registry's on request", async () => {
    const { lab } = fixture;
    const registry = await TestRegistry.start(lab, { port: 5001 });
    const push = async (name: string, version: string) => {
      const files = [...busyboxFiles(), { path: "version", content: Buffer.from(version) }];
      writeFileSync(join(lab.dir, "public.tar"), await buildImage({ tag: name, files }));
      registry.put(`docker-archive:${join(lab.dir, "public.tar")}`, name);
    };
    const [db, web] = ["postgres:latest", "web:latest"] as const;
    const blog = new Project(lab, "blog").write({
      Dockerfile: "FROM busybox\nRUN printf local > /version\n",
      "compose.yaml": `services:
  db: {image: "${registry.address}/${db}", volumes: ["data:/data"], ${RUNS}}
  web: {image: "${registry.address}/${web}", environment: [THEME], ${RUNS}}
volumes: {data: {}}`,
    });
    const versions = () => Promise.all(["db", "web"].map((key) => blog.sh(key, "cat /version")));
    for (const name of [db, web]) await push(name, "1");
    await blog.ok(...UP);
    for (const name of [db, web]) await push(name, "2");
    assert.match(
      await blog.write({ ".env": "THEME=dark" }).ok(...UP),
      /Keeping the current image .* blog_db/,
    );
    assert.deepEqual(await versions(), ["1", "2"]);
    assert.match(await blog.ok(...UP), /Nothing to change/);
    await blog.ok("down");
    await blog.ok(...UP);
    assert.deepEqual(await versions(), ["1", "2"]);
    await blog.ok(...UP, "db");
    assert.deepEqual(await versions(), ["2", "2"]);

    await blog.ok("build", "-t", `${registry.address}/${web}`, ".");
    await blog.ok(...UP);
    assert.deepEqual(await versions(), ["2", "local"]);
    await blog.ok(...UP, "--pull", "always");
    assert.deepEqual(await versions(), ["2", "2"]);
    await blog.ok("rmi", `${registry.address}/${web}`);

    await registry.stop();
    assert.match(
      await blog.fails(...UP),
      /nothing was deployed, and stack blog may run an outdated \S+\/web:latest:/,
    );
    blog.write({ ".env": "THEME=light" });
    assert.match(await blog.fails(...UP, "web"), /blog_web: cannot pull/);
    assert.match(await blog.ok(...UP), /the tag cannot be checked/);
    assert.equal(await blog.sh("web", "echo $THEME $(cat /version)"), "light 2");
  });

  it("refuses a release from elsewhere while the server has other code mounted", async () => {
    const compose = (more = "") => ({
      "compose.yaml": `services: {web: {image: busybox, volumes: [{type: bind, source: ./site, target: /app${more}}], ${RUNS}}}`,
    });
    const server = new Project(fixture.lab, "server/wiki", "node1");
    const ci = new Project(fixture.lab, "ci/wiki");
    const commit = (project: Project, files: Record<string, string>) => {
      const user = ["-c", "user.name=a", "-c", "user.email=a@example.com"];
      project.write(files);
      for (const args of ["init -q", "add .", "commit -qm change"])
        execFileSync("git", [...user, ...args.split(" ")], { cwd: project.dir });
    };
    for (const project of [server, ci]) commit(project, { ...compose(), "site/page": "one" });
    await server.ok(...UP);
    commit(ci, { README: "not mounted" });
    await ci.ok(...UP);
    commit(ci, { "site/page": "two" });
    assert.match(
      await ci.fails(...UP),
      /\.\/site: the services mount \S+server\/wiki\/site .*\nRun git pull/,
    );

    commit(server, { "site/page": "two" });
    await server.ok(...UP);
    await ci.ok(...UP);
    assert.equal(await ci.sh("web", "cat /app/page"), "two");
    commit(ci, { "site/page": "three" });
    await ci.fails(...UP);
    await ci.write(compose(", x-creel-kind: data")).ok(...UP);
  });

  it("promotes an image only with the same build arguments, apart from irrelevant ones", async () => {
    const environments = (irrelevant: string) => ({
      "creel.yaml": `environments:
  staging: {files: compose.yaml, stack: api-staging, variables: {API_URL: staging}}
  production: {files: compose.yaml, stack: api, variables: {API_URL: live}, irrelevant_build_args: [${irrelevant}]}`,
    });
    const api = new Project(fixture.lab, "api").write({
      ...environments("COMMIT"),
      Dockerfile: "FROM busybox\nARG API_URL\nENV API_URL=$API_URL\n",
      "compose.yaml": `services: {web: {build: {context: ., args: [API_URL]}, ${RUNS}}}`,
    });
    const promotion = [...UP, "-e", "production", "--from", "staging"];
    await api.ok(...UP, "-e", "staging");
    assert.match(await api.fails(...promotion), /staging differs in web\.build\.args\.API_URL,.*--build/);
    assert.doesNotMatch(await api.ok("service", "ls"), /api_web/);
    assert.doesNotMatch(await api.write(environments("API_URL")).ok(...promotion), /differs|Building/);
  });

  it("ships no release that was rolled back, through a shared image or a promotion", async () => {
    const release = (version: number, volumes = "") => ({
      Dockerfile: `FROM busybox\nENV VERSION=${version}\n`,
      "compose.yaml": `services:
  web: {build: ., image: "mixed:1", volumes: [${volumes}], ${RUNS}}
  worker: {image: "mixed:1", ${RUNS}}
volumes: {data: {}}`,
    });
    const app = new Project(fixture.lab, "mixed").write({
      "creel.yaml": `environments:
  staging: {files: compose.yaml, stack: mixed-staging}
  production: {files: compose.yaml, stack: mixed}`,
    });
    const staging = [...UP, "-e", "staging"];
    const promotion = [...UP, "-e", "production", "--from", "staging"];
    const version = (name: string, key: string) =>
      app.ok("stack", "exec", "--environment", name, key, "sh", "-c", "echo $VERSION");
    await app.write(release(1)).ok(...staging);
    await app.write(release(2, "data:/data")).ok(...staging);
    await app.ok("stack", "rollback", "--probation=0s", "-e", "staging");
    assert.match(await app.write(release(1)).fails(...promotion), /has skipped mixed-staging_web/);
    await app.ok(...staging, "worker");
    assert.deepEqual([await version("staging", "web"), await version("staging", "worker")], ["2", "1"]);
    assert.match(await app.fails(...promotion), /has skipped mixed-staging_web/);
    await app.write(release(1, "data:/data")).ok(...staging);

    const failing =
      'services: {check: {image: busybox, command: "false", deploy: {mode: replicated-job, restart_policy: {condition: none}}}}';
    await app.write({ "compose.yaml": failing }).fails(...staging);
    const [, advice = ""] = /or run creel (.*)/.exec(await app.write(release(1)).fails(...promotion)) ?? [];
    await app.ok(...advice.split(" "), "--probation=0s");
    await app.ok(...promotion);
    assert.equal(await version("production", "web"), "1");
  });

  it("rebuilds an image that it has built, and names an image that is older than its source", async () => {
    const source = (version: number) => ({ Dockerfile: `FROM busybox\nENV VERSION=${version}\n` });
    const web = `web: {build: ., image: "shop-web:1", ${RUNS}}`;
    const shop = new Project(fixture.lab, "shop").write({
      ...source(1),
      ".dockerignore": "compose.yaml",
      "compose.yaml": `services: {${web}, worker: {build: {context: ., args: [ROLE=worker]}, ${RUNS}}}`,
    });
    const versions = () => Promise.all(["web", "worker"].map((key) => shop.sh(key, "echo $VERSION")));
    await shop.ok(...UP);
    assert.doesNotMatch(await shop.write(source(2)).ok(...UP), /older than its source/);
    assert.deepEqual(await versions(), ["2", "2"]);
    await shop.write(source(4)).ok(...UP, "web");
    assert.deepEqual(await versions(), ["4", "2"]);
    await shop.ok(...UP);
    assert.doesNotMatch(await shop.ok(...UP, "--no-build"), /older than its source/);

    // the user's own image is never replaced without --build
    await shop.ok("tag", "busybox", "shop-web:1");
    const later = new Date(Date.now() + 60_000);
    utimesSync(join(shop.write(source(3)).dir, "Dockerfile"), later, later);
    assert.match(await shop.ok(...UP), /WARNING: web: keeping an image that is older than its source/);
    assert.deepEqual(await versions(), ["", "3"]);
    assert.match(await shop.ok(...UP, "--no-build"), /WARNING: web, worker: keeping an image/);
  });

  it("names unused variables and public ports, and checks Redis without a security warning", async () => {
    const cache = new Project(fixture.lab, "cache").write({
      "compose.yaml": `services:
  db: {image: "redis:7", command: "redis-server --port 7000 --protected-mode no --loglevel verbose", ports: ["7000:7000"]}`,
      "values.env": "PAYMENT_KEY=1",
    });
    await cache.ok("env", "set", "--from-file", "values.env");
    const output = await cache.ok("up", "--probation=2s");
    assert.match(output, /Published ports: 7000\/tcp/);
    assert.match(output, /no service uses the stored variable PAYMENT_KEY/);
    const reaction = await until(
      "Redis has got the check",
      async () => /SECURITY ATTACK|Protocol error/.exec(await cache.ok("stack", "logs", "db"))?.[0],
    );
    assert.equal(reaction, "Protocol error");
    assert.deepEqual(JSON.parse((await cache.run(["up", "--json"])).stdout).UnusedVariables, ["PAYMENT_KEY"]);
  });
});
