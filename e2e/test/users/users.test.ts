import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { cliWithConfig, creel, docker } from "../../src/clients/cli.ts";
import { addUser, callOverTls, type TestUser, USERS_PORT } from "../../src/clients/users.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { dockerPlugins } from "../../src/servers/docker-plugins.ts";
import { until } from "../../src/wait.ts";
import { REFUSED_IN_SERVICES, refusedInTasks } from "./refused.ts";

/** A marker in all private data of the stack `blog`. */
const CANARY = "canary-7f3a";
/** Its registry is a closed port of the lab's own nodes. */
const BASE = "127.0.0.1:1/base:1";
const STACK = "com.docker.stack.namespace";
const WAIT_MS = 120_000;

describe("users and roles", () => {
  const fixture = useLab({ nodes: 3, managers: 2 });
  const dir = mkdtempSync(join(tmpdir(), "ce-users-"));
  let ci: TestUser;
  let anna: TestUser;
  let wasClosed = false;
  const admin = () => creel(fixture.lab);
  const address = (node: string) => fixture.lab.node(node).address;
  const write = (path: string, text: string) => {
    mkdirSync(join(dir, path, ".."), { recursive: true });
    writeFileSync(join(dir, path), text);
    return join(dir, path);
  };
  const context = (name: string, dockerfile: string) => join(write(`${name}/Dockerfile`, dockerfile), "..");
  const idOf = (kind: string, name: string) => admin().ok(kind, "inspect", "--format", "{{.ID}}", name);
  const refuses = async (answer: Promise<{ status: number; text: string }>, words: string) => {
    const { status, text } = await answer;
    assert.equal(status, 403, `${words}: ${text}`);
    assert.ok(JSON.parse(text).message.includes(words), `${words}: ${text}`);
  };
  const fails = async (result: Promise<{ stdout: string; stderr: string }>, words: RegExp) => {
    const { stdout, stderr } = await result;
    assert.match(stdout + stderr, words);
  };
  const sleeper = ["--init", "--stop-grace-period", "1s", "base", "sleep", "1000"];

  before(async () => {
    const { lab } = fixture;
    await loadEverywhere(lab, await Promise.all([busyboxImage("base:latest"), busyboxImage(BASE)]));
    symlinkSync(join(dockerPlugins(), "cli-plugins"), join(dir, "cli-plugins"));
    const blog = write(
      "blog/stack.yaml",
      `services:
  web:
    image: base
    command: [sh, -c, "echo written by blog; busybox httpd -h /tmp; sleep 1000", ${CANARY}]
    environment: {PASSWORD: ${CANARY}}
    healthcheck: {test: [CMD, "true", ${CANARY}], interval: 1s}
    post_start: [{command: ["true", ${CANARY}], environment: [KEY=${CANARY}]}]
    labels: {creel.backup.dump: echo ${CANARY}, creel.backup.restore: echo ${CANARY}}
    secrets: [password]
    configs: [settings]
    volumes: [data:/data]
    stop_grace_period: 1s
    deploy:
      placement: {constraints: [node.hostname==node1]}
      labels: {creel.http.hosts: "blog.example,*.blog.example", creel.http.port: "80", creel.http.https: "off"}
volumes: {data: {}}
secrets: {password: {file: ${write("blog/password", CANARY)}}}
configs: {settings: {file: ${write("blog/settings", CANARY)}}}
`,
    );
    await admin().ok("stack", "deploy", "-c", blog, "blog");
    await admin().ok("network", "create", "-d", "overlay", "--label", `${STACK}=shop_eu`, "shop_eu_default");
    wasClosed = await callOverTls(address("node1"), {}, "GET", "/_ping").then(
      () => false,
      (error) => error.code === "ECONNREFUSED",
    );
    ci = await addUser(lab, dir, "ci", "--role", "deployer", "--stack", "shop");
    anna = await addUser(lab, dir, "anna", "--role", "viewer");
  });
  after(() => rmSync(dir, { recursive: true, force: true }));

  it("opens the managers' port with the first user, for both clients", async () => {
    assert.ok(wasClosed);
    assert.equal(statSync(ci.file).mode & 0o777, 0o600);
    assert.match(await anna.docker.ok("node", "ls"), /node3/);
    const own = join(dir, "own");
    await cliWithConfig("creel", own).ok("context", "import", "prod", anna.file);
    assert.match(await cliWithConfig("creel", own, "prod").ok("service", "ls"), /blog_web/);
    assert.equal((await callOverTls(address("node2"), anna.tls, "GET", "/services")).status, 200);
    await assert.rejects(callOverTls(address("node3"), anna.tls, "GET", "/_ping"), /ECONNREFUSED/);
    assert.match(
      await admin().ok("user", "ls"),
      /anna +viewer .*\nci +deployer +shop .* in (1 year|1[12] months)/s,
    );
  });

  it("refuses users that make no sense, and writes no file for them", async () => {
    const add = (...args: string[]) => admin().fails("user", "add", "-o", join(dir, "none.context"), ...args);
    await fails(add("x", "--role", "deployer"), /a deployer needs a stack/);
    await fails(add("x", "--role", "viewer", "--stack", "shop"), /only a deployer is limited to stacks/);
    await fails(add("a,b", "--role", "viewer"), /invalid user name/);
    await fails(add("ci", "--role", "admin"), /there is already a user ci .*--replace/);
    assert.throws(() => statSync(join(dir, "none.context")), /ENOENT/);
    await fails(admin().fails("user", "add", "x", "--role", "viewer", "-o", ci.file), /already exists/);
    await fails(admin().fails("user", "rm", "x"), /no such user: x/);
    await fails(
      ci.creel.fails("user", "add", "x", "--role", "admin", "-o", join(dir, "x")),
      /permission denied/,
    );
  });

  it("shows a viewer lists, logs and causes, but no secret, value or token", async () => {
    assert.match(await anna.docker.ok("service", "logs", "blog_web"), /written by blog/);
    assert.match(await anna.docker.ok("stack", "ps", "blog"), /blog_web\.1/);
    await anna.creel.ok("why", "service", "blog_web");
    const container = await docker(fixture.lab).ok("ps", "-q", "--filter", "name=blog_web");
    assert.match(await anna.docker.ok("logs", container), /written by blog/);
    await admin().ok("exec", "blog_web", "echo", CANARY);
    const secrets = [CANARY, Buffer.from(CANARY).toString("base64"), "SWMTKN", "PRIVATE KEY"];
    const paths = [
      ..."services services/blog_web tasks nodes networks secrets configs configs/blog_settings volumes".split(
        " ",
      ),
      ..."creel/status creel/alerts creel/stats creel/deployments creel/jobs creel/volumes creel/backups creel/operations".split(
        " ",
      ),
      ..."creel/routes creel/routes/settings plugins creel/plugins".split(" "),
      ..."swarm info metrics images/json containers/json creel/why?service=blog_web".split(" "),
      `containers/${container}/json`,
      `events?since=1&until=${Math.ceil(Date.now() / 1000)}`,
    ];
    for (const path of paths) {
      const { status, text } = await anna.call("GET", `/${path}`);
      assert.equal(status, 200, `${path}: ${text}`);
      const both = text + (path.includes("why") ? "" : (await ci.call("GET", `/${path}`)).text);
      for (const secret of secrets) assert.ok(!both.includes(secret), `${path} shows ${secret}: ${both}`);
    }
    assert.match((await anna.call("GET", "/services/blog_web")).text, /PASSWORD=<hidden>/);
    await fails(anna.creel.fails("exec", "blog_web", "true"), /permission denied/);
    await fails(anna.docker.fails("service", "scale", "-d", "blog_web=2"), /permission denied/);
  });

  it("lets a deployer build, deploy, scale, roll back, enter and remove their stack", async () => {
    const app = context("shop", "FROM base\nRUN --mount=type=cache,target=/cache echo built > /version\n");
    await ci.docker.ok("build", "-t", "shop_web", app);
    const stack = write(
      "shop/stack.yaml",
      `services:
  web:
    image: shop_web
    command: sh -c "echo written by shop; sleep 1000"
    environment: {COLOUR: blue}
    cap_drop: [ALL]
    cap_add: [CHOWN]
    ports: ["8080:80"]
    secrets: [password]
    volumes: [data:/data]
    stop_grace_period: 1s
    logging: {driver: local, options: {max-size: 1m}}
    deploy: {placement: {constraints: [node.hostname==node3]}, update_config: {monitor: 1ms}}
volumes: {data: {}}
secrets: {password: {file: ${write("shop/password", "of shop")}}}
`,
    );
    await ci.docker.ok("stack", "deploy", "-c", stack, "shop");
    const exec = async (...command: string[]) =>
      (await ci.creel.run(["exec", "shop_web", ...command])).stdout;
    await until(
      "the task",
      async () => (await exec("cat", "/version", "/run/secrets/password")) === "built\nof shop",
      WAIT_MS,
    );
    assert.match(await ci.docker.ok("service", "logs", "shop_web"), /written by shop/);
    await ci.docker.ok("service", "update", "-d", "--env-add", "SIZE=2", "shop_web");
    // docker sends the variables in any order
    await until("the update", async () => /(?=.*COLOUR=blue)(?=.*SIZE=2)/s.test(await exec("env")), WAIT_MS);
    await ci.docker.ok("service", "rollback", "-d", "shop_web");
    await until("the rollback", async () => /^(?!.*SIZE).*COLOUR/s.test(await exec("env")), WAIT_MS);
    await fails(ci.creel.fails("exec", "--privileged", "shop_web", "true"), /privileged commands/);
    await ci.docker.ok("service", "scale", "-d", "shop_web=0");
    await ci.docker.ok("stack", "rm", "shop");
    assert.doesNotMatch(await admin().ok("stack", "ls"), /shop/);
  });

  it("lets a deployer run creel up with a build and files, go back, and run one-off tasks, but no more [long]", async () => {
    const file = join(dir, "up/compose.yaml");
    const project = (version: string, more = "") => {
      write("up/Dockerfile", `FROM base\nRUN echo ${version} > /version\n`);
      write("up/app.conf", `conf ${version}`);
      write("up/key", `key ${version}`);
      const common = "build: ., secrets: [key], stop_grace_period: 1s";
      const web = `${common}, command: sleep 1000, volumes: [./app.conf:/app.conf:ro, ./data:/data]`;
      write(
        "up/compose.yaml",
        `name: shop
services:
  migrate: {${common}, command: "true", restart: "no"}
  web: {${web}, depends_on: {migrate: {condition: service_completed_successfully}}${more}}
secrets: {key: {file: ./key}}
`,
      );
    };
    const seen = () => ci.creel.ok("exec", "shop_web", "cat", "/version", "/app.conf", "/run/secrets/key");
    project("1");
    await ci.creel.ok("plan", "up", "-f", file);
    await ci.creel.ok("up", "-f", file);
    assert.equal(await seen(), "1\nconf 1key 1");
    project("2");
    await ci.creel.ok("up", "-f", file);
    assert.equal(await seen(), "2\nconf 2key 2");
    assert.match(await anna.creel.ok("stack", "history", "shop"), /\bci\b/);
    await ci.creel.ok("stack", "rollback", "--values=restore", "shop");
    assert.equal(await seen(), "1\nconf 1key 1");
    assert.equal(await ci.creel.ok("stack", "run", "-f", file, "web", "cat", "/version"), "1");
    await fails(ci.creel.fails("up", "-f", file, "-p", "blog"), /permission denied: the deployer ci may not/);
    project("2", ", cap_add: [SYS_ADMIN]");
    await fails(
      ci.creel.fails("up", "-f", file),
      /compose.yaml:4.*may not give the service shop_web: the capability/,
    );
    const labels = { [STACK]: "shop" };
    const deploy = (stack: string, body: object) =>
      ci.call("POST", `/creel/stacks/${stack}/deploy`, { Services: [], ...body });
    await refuses(deploy("blog", { Prune: true }), "change the stack blog");
    await refuses(
      deploy("shop", { Secrets: [{ Name: "blog_password", Labels: labels, Data: "eA==" }] }),
      "change the secret",
    );
    await refuses(ci.call("POST", "/creel/stacks/blog/rollback", { To: 1 }), "change the stack blog");
    await refuses(ci.call("DELETE", "/creel/stacks/blog"), "change the stack blog");
    await ci.creel.ok("down", "-p", "shop");
  });

  it("refuses a deployer's options that give root or reach another stack, by name, also in a plan", async () => {
    const foreign = {
      secret: await idOf("secret", "blog_password"),
      config: await idOf("config", "blog_settings"),
    };
    const service = ({ ContainerSpec = {}, ...task }: Record<string, unknown>, more = {}) => ({
      Name: "shop_try",
      Mode: { Replicated: { Replicas: 0 } },
      TaskTemplate: { ...task, ContainerSpec: { Image: "base", ...(ContainerSpec as object) } },
      ...more,
    });
    const create = "/services/create?resolveImage=never";
    for (const [words, more] of REFUSED_IN_SERVICES)
      await refuses(ci.call("POST", create, service({}, more)), words);
    for (const [words, task] of refusedInTasks(foreign))
      await refuses(ci.call("POST", create, service(task)), words);
    assert.equal((await ci.call("POST", create, service({}))).status, 201);
    const { Version } = JSON.parse((await ci.call("GET", "/services/shop_try")).text);
    const Query = { version: `${Version.Index}`, resolveImage: "never" };
    for (const [words, task] of refusedInTasks(foreign)) {
      const update = { Method: "POST", Path: "/services/shop_try/update", Query, Body: service(task) };
      await refuses(ci.call("POST", `${update.Path}?${new URLSearchParams(Query)}`, update.Body), words);
      await refuses(ci.call("POST", "/creel/plan", { Requests: [update] }), words);
    }
    const network = { Name: "shop_net", Driver: "overlay" };
    await refuses(ci.call("POST", "/networks/create", { ...network, Ingress: true }), "ingress");
    await refuses(ci.call("POST", "/networks/create", { ...network, Driver: "bridge" }), "a node's networks");
    await refuses(
      ci.call("POST", "/secrets/create", { Name: "blog_next", Data: "eA==" }),
      "must begin with shop_",
    );
    await ci.docker.ok("service", "rm", "shop_try");
  });

  it("keeps a deployer off other stacks and single containers", async () => {
    await fails(
      ci.docker.fails("service", "scale", "-d", "blog_web=0"),
      /may not update the service blog_web/,
    );
    await refuses(ci.call("DELETE", "/services/blog_web"), "remove the service blog_web");
    await refuses(ci.call("DELETE", "/networks/blog_default"), "remove the network blog_default");
    await refuses(
      ci.call("POST", "/creel/secrets/blog_password/rotate", { Data: "eA==" }),
      "change the secret",
    );
    await refuses(ci.call("DELETE", "/configs/blog_settings"), "change the config");
    await refuses(ci.call("POST", "/creel/volumes/blog_data/adopt", { Node: "node2" }), "change the volume");
    await refuses(ci.call("GET", "/services/blog_web/logs?stdout=1"), "look into the service blog_web");
    await refuses(ci.call("GET", "/creel/why?service=blog_web"), "look into the service blog_web");
    const container = await docker(fixture.lab).ok("ps", "-q", "--filter", "name=blog_web");
    await refuses(ci.call("GET", `/containers/${container}/logs?stdout=1`), "a node's containers");
    await refuses(ci.call("POST", `/containers/${container}/exec`, { Cmd: ["true"] }), "may not call");
    await fails(ci.creel.fails("exec", "blog_web", "true"), /may not enter the service blog_web/);
    await fails(ci.creel.fails("kill", "-s", "HUP", "blog_web"), /may not signal the service blog_web/);
    await fails(ci.creel.fails("restart", "blog_web.1"), /may not restart the service blog_web/);
    await fails(ci.docker.fails("run", "base", "true"), /permission denied/);
  });

  it("lets a deployer use what an admin shares, but only scale what an admin has given more rights [long]", async () => {
    await admin().ok("network", "create", "-d", "overlay", "--label", "creel.stacks=blog,shop", "edge");
    await ci.docker.ok(
      "service",
      "create",
      "-d",
      "--replicas=0",
      "--name",
      "shop_edge",
      "--network",
      "edge",
      "base",
    );
    await refuses(ci.call("DELETE", "/networks/edge"), "remove the network edge");
    await ci.docker.ok("config", "create", "shop_script", write("script", "true"));
    const given = ["--mount", "type=bind,src=/etc,dst=/host,ro", "--config", "shop_script"];
    await admin().ok("service", "create", "--name", "shop_agent", ...given, ...sleeper);
    const gift = /an admin has given it the bind mount of \/etc/;
    await fails(ci.creel.fails("exec", "shop_agent", "true"), gift);
    assert.equal(await ci.creel.ok("kill", "--signal", "CONT", "shop_agent"), "shop_agent.1");
    await ci.creel.ok("restart", "shop_agent.1");
    assert.match(await ci.creel.ok("stats", "shop_agent"), /^shop_agent /m);
    await fails(ci.docker.fails("service", "update", "-d", "--args", "id", "shop_agent"), gift);
    await refuses(
      ci.call("POST", "/creel/configs/shop_script/rotate", { Data: "eA==" }),
      "shop_agent uses it",
    );
    await ci.creel.ok("service", "scale", "-d", "shop_agent", "--max", "2", "--cpu", "70%");
    const metric = ["--metric", ":9090/queue", "--metric-target", "5"];
    await fails(ci.creel.fails("service", "scale", "-d", "shop_agent", ...metric), gift);
    const inside = ["--container-label-add", "creel.scale.max=any text"];
    await fails(ci.docker.fails("service", "update", "-d", ...inside, "shop_agent"), gift);
    await admin().ok("service", "scale", "-d", "shop_agent", ...metric, "--metric-name", "queue");
    await fails(ci.creel.fails("service", "scale", "-d", "shop_agent", "--metric-name", "revenue"), gift);
    await ci.creel.ok("service", "scale", "-d", "shop_agent", "--metric-target", "6");
    await ci.creel.ok("service", "scale", "-d", "shop_agent", "--no-rule");
    await ci.docker.ok("service", "scale", "-d", "shop_agent=0");
    await admin().ok("service", "update", "-d", "--mount-rm", "/host", "shop_agent");
    await fails(ci.docker.fails("service", "rollback", "-d", "shop_agent"), /the bind mount of \/etc/);
    await ci.docker.ok("service", "rm", "shop_agent", "shop_edge");
  });

  it("keeps a deployer's builds to their own names and cache, and off the node [long]", async () => {
    const cached = context(
      "cached",
      "FROM base\nRUN --mount=type=cache,target=/c cat /c/seen - </dev/null >/seen; hostname >/c/seen; ip link >/made\n",
    );
    const [ofAdmin, ofCi] = [
      await admin().ok("build", "-q", "-t", "blog_web", cached),
      await ci.creel.ok("build", "-q", "-t", "shop_job", cached),
    ];
    assert.notEqual(ofCi, ofAdmin, "the step has run again");
    assert.equal(await ci.creel.ok("build", "-q", "-t", "shop_job", cached), ofCi);
    const manager = JSON.parse(await ci.docker.ok("info", "--format", "{{json .Name}}"));
    assert.equal(await docker(fixture.lab, manager).ok("run", "--rm", "shop_job", "cat", "/seen"), "");
    const plain = context("plain", "FROM base\nRUN true\n");
    for (const client of [ci.creel, ci.docker]) {
      await fails(client.fails("build", "-t", "base", plain), /may not change the image base/);
      await fails(
        client.fails("build", "--no-cache", "--network", "host", plain),
        /may not give a build: the network host/,
      );
    }
    const build = (dockerfile: string) => ci.creel.fails("build", context("refused", dockerfile));
    await fails(build("FROM blog_web\nRUN true\n"), /may not use the image blog_web/);
    await fails(build("FROM base\nADD http://127.0.0.1:1/x /x\n"), /without --checksum/);
    await fails(build("FROM base\nADD git://127.0.0.1:1/x /x\n"), /clone a repository/);
    await fails(ci.docker.fails("tag", "shop_job", "blog_web"), /may not change the image blog_web/);
    await fails(ci.docker.fails("rmi", "base"), /may not change the image base/);
    const { Descriptor } = JSON.parse((await ci.call("GET", "/distribution/shop_job/json")).text);
    const create = (image: string) => [
      "service",
      "create",
      "-d",
      "--replicas=0",
      "--name",
      "shop_forged",
      image,
    ];
    await fails(
      ci.docker.fails(...create(`${BASE}@${Descriptor.digest}`)),
      /no node has this digest under that name/,
    );
    await ci.docker.ok(...create(BASE));
    await ci.docker.ok("service", "rm", "shop_forged");
  });

  it("ends a removed or expired user's connections on every manager, and says why [long]", async () => {
    const follow = async (user: TestUser, node: string) => {
      const sent = request({
        host: address(node),
        port: USERS_PORT,
        ...user.tls,
        path: "/events",
        agent: false,
      });
      const [response] = await once(sent.end(), "response");
      assert.equal(response.statusCode, 200);
      return { ended: new Promise((resolve) => response.on("error", resolve).on("close", resolve).resume()) };
    };
    const first = await addUser(fixture.lab, dir, "bob", "--role", "admin");
    assert.match(await first.docker.ok("swarm", "join-token", "-q", "worker"), /^SWMTKN/);
    const replaced = await follow(first, "node1");
    const bob = await addUser(fixture.lab, dir, "bob", "--role", "viewer", "--replace");
    await replaced.ended;
    assert.match((await first.call("GET", "/info")).text, /the user bob has a newer certificate/);
    await until(
      "the other manager",
      async () => (await callOverTls(address("node2"), bob.tls, "GET", "/info")).status === 200,
      WAIT_MS,
    );
    const streams = [await follow(bob, "node1"), await follow(bob, "node2")];
    await admin().ok("user", "rm", "bob");
    await Promise.all(streams.map(({ ended }) => ended));
    for (const client of [bob.docker, bob.creel])
      await fails(
        client.fails("service", "ls"),
        /the manager node\d refuses the connection: the user bob was removed .*ask an admin/,
      );
    const brief = await addUser(fixture.lab, dir, "brief", "--role", "viewer", "--expires", "1s");
    await until(
      "the expiry",
      async () => (await brief.call("GET", "/info").catch(() => undefined))?.status === 401,
      WAIT_MS,
    );
    await fails(brief.docker.fails("info"), /the certificate of the user brief expired at/);
    await admin().ok("user", "rm", "brief");
  });

  it("serves users after a rotation of the nodes' CA and a restart [long]", async () => {
    await admin().ok("swarm", "ca", "--rotate", "--quiet");
    await fixture.lab.restart("node1");
    const isServed = async () => (await anna.call("GET", "/services").catch(() => undefined))?.status === 200;
    await until("the restarted manager", isServed, WAIT_MS);
  });

  it("records who has changed what on all nodes, without secrets", async () => {
    await ci.docker.ok(
      "service",
      "create",
      "-d",
      "--replicas=0",
      "--name",
      "shop_seen",
      "-e",
      `KEY=${CANARY}`,
      "base",
    );
    await ci.docker.ok("service", "scale", "-d", "shop_seen=1");
    await ci.docker.ok("service", "rm", "shop_seen");
    await refuses(ci.call("DELETE", "/services/blog_web"), "blog_web");
    await docker(fixture.lab, "node3").ok(
      "volume",
      "create",
      "--opt",
      "type=tmpfs",
      "--opt",
      "device=tmpfs",
      "--label",
      CANARY,
      "seen",
    );
    const format = "{{.User}} {{.Via}} {{.Action}} {{.Object}}: {{.Result}} {{.Detail}}|{{.Node}}";
    const read = (...args: string[]) => creel(fixture.lab, "node2").ok("audit", "--format", format, ...args);
    const lines = (await read("--user", "ci", "--last", "4"))
      .split("\n")
      .map((line) => line.split("|")[0]!.trim());
    assert.deepEqual(lines, [
      "ci tls service create shop_seen: ok image base:latest",
      "ci tls service update shop_seen: ok replicas 0 to 1",
      "ci tls service rm shop_seen: ok",
      "ci tls service rm blog_web: refused may not remove the service blog_web: it does not belong to the stack shop",
    ]);
    const all = await read("--last", "10000");
    assert.match(all, /^root socket volume create seen: ok \|node3$/m);
    assert.match(all, / socket user add ci: ok deployer shop\|node1$/m);
    const stored = readFileSync(join(fixture.lab.dir, "node1/data/audit/cluster.log"), "utf8");
    assert.ok(!`${all}${stored}`.includes(CANARY));
    await fails(anna.creel.fails("audit"), /permission denied/);
  });
});
