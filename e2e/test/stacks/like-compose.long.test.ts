import assert from "node:assert/strict";
import { creel } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { pidOf } from "../../src/faults/faults.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { TestRegistry } from "../../src/servers/registry.ts";
import { until } from "../../src/wait.ts";

const quick = (more = "") => `deploy: {update_config: {monitor: 100ms}${more && `, ${more}`}}`;
const on = (node: string) => quick(`placement: {constraints: [node.hostname == ${node}]}`);
const SLEEP = "command: sleep 1000, stop_signal: SIGKILL";
const IDLE = `image: busybox, ${SLEEP}, ${quick()}`;
const HTTPD = "image: busybox, stop_signal: SIGKILL, command: busybox httpd -f -h /etc";
const versioned = (tag: string, version: string) =>
  busyboxImage(tag, [{ path: "version", content: Buffer.from(version), mode: 0o644 }]);

describe("compose files, as docker compose takes them", () => {
  const fixture = useLab({ nodes: 2, managers: 1, flags: ["--insecure-registry", "10.213.0.0/16"] });
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });
  const cli = (node = "node1") => creel(fixture.lab, node);
  const project = (name: string, files: Record<string, string>) =>
    new Project(fixture.lab, name).write(files);
  const load = async (tag: string, version: string) =>
    assert.equal((await cli().run(["load"], { input: await versioned(tag, version) })).code, 0);
  const tasks = async (service: string) =>
    (await cli().ok("service", "ps", "--format", "{{.ID}} {{.CurrentState}}", service)).split("\n");
  const running = async (service: string) =>
    (await tasks(service)).filter((line) => / Running/.test(line)).map((line) => line.split(" ")[0]);

  it("runs jobs for a new database and for new code, and a one-off task with the image that the files name", async () => {
    await load("app:1", "one");
    await load("app:2", "two");
    const shop = project("jobs", {
      ".env": "TAG=1\nWHO=#k9Zt",
      "compose.yaml": `services:
  db: {${IDLE}, volumes: ["\${DATA:-a}:/data"]}
  migrate: {image: busybox, command: "true", depends_on: [db]}
  app: {image: "app:\${TAG}", ${SLEEP}, ${quick()}, secrets: [key], depends_on: {migrate: {condition: service_completed_successfully}}}
volumes: {a: , b: }
secrets: {key: {external: true}}`,
    });
    await cli().run(["secret", "create", "key", "-"], { input: "s3cret" });
    const once = async (...args: string[]) => (await shop.run(["stack", "run", "-T", ...args])).stdout;
    assert.equal(
      await once("-e", "WHO", "app", "sh", "-c", "cat /version /run/secrets/key; echo $WHO"),
      "ones3cret#k9Zt\n",
    );
    assert.equal(await shop.ok("stack", "services", "--format", "{{.Name}}"), "jobs_db\njobs_migrate");
    await shop.ok("up", "-q");
    assert.match(await shop.ok("up", "-q"), /Nothing to change/);

    shop.write({ ".env": "TAG=2" });
    assert.equal(await once("app", "cat", "/version"), "two");
    assert.equal(await shop.sh("app", "cat /version"), "one");
    const runs = (await tasks("jobs_migrate")).length;
    assert.match(await shop.ok("up", "-q"), /jobs_migrate.*runs before jobs_app/);
    shop.write({ ".env": "TAG=2\nDATA=b" });
    assert.match(await shop.ok("up", "-q", "--accept-loss=data:a:b"), /jobs_migrate.*runs after jobs_db/);
    assert.equal((await tasks("jobs_migrate")).length, runs + 2);

    const [db, app] = [await running("jobs_db"), await running("jobs_app")];
    await shop.ok("up", "-q", "--force-recreate", "--scale", "app=2", "app");
    assert.equal((await running("jobs_app")).filter((id) => !app.includes(id)).length, 2);
    assert.deepEqual(await running("jobs_db"), db);
    assert.match(await shop.fails("up", "--scale", "ap=2"), /no service ap; did you mean app/);
    assert.match(await shop.ok("stack", "ps"), /jobs_app\.2/);
    assert.match(await shop.ok("stack", "config"), /image: app:2/);
    await shop.ok("down");
  });

  it("runs a service that ends well once, and brings a server back that a shutdown has ended with 0", async () => {
    const { lab } = fixture;
    const ends = project("ends", {
      "compose.yaml": `services:
  hello: {image: busybox, command: echo hello}
  server: {image: busybox, command: [sh, -c, 'trap "exit 0" TERM; sleep 1000 & wait'], ${on("node2")}}`,
    });
    await ends.ok("up", "-q");
    const [before] = await running("ends_server");
    const container = await cli("node2").ok("ps", "-q", "--filter", "name=ends_server");
    const pid = await cli("node2").ok("inspect", "--format", "{{.State.Pid}}", container);
    // as at a shutdown: creeld goes first, then the container gets its stop signal
    lab.exec("node2", ["kill", "-STOP", `${pidOf(lab, "node2", "creeld")}`]);
    lab.exec("node2", ["sh", "-c", `kill ${pid}; while kill -0 ${pid}; do sleep 0.1; done; sleep 1; sync`]);
    await lab.restart("node2");
    takeOffline(lab);
    await until(
      "the server is back",
      async () => (await running("ends_server")).some((id) => id !== before),
      120_000,
    );
    assert.match(await ends.ok("up", "-q"), /Nothing to change/);
    assert.match((await tasks("ends_hello")).join("\n"), /^\w+ Complete[^\n]*$/);
    await ends.ok("down");
  });

  it("names orphans, spares other profiles, and removes nothing in a deployment that fails", async () => {
    const file = (db: string, more = "", target = "/data") => ({
      "compose.yaml": `services:
  ${db}: {${IDLE}, volumes: ["data:${target}"]}
  debug: {${IDLE}, profiles: [debug]}
  ${more}
volumes: {data: }`,
    });
    const stack = project("orphans", file("db", `old: {${IDLE}}`));
    const services = () => stack.ok("stack", "services", "--format", "{{.Name}}");
    await stack.ok("up", "-q", "--profile", "debug");
    await stack.sh("db", "echo rows > /data/file");
    const named = await stack.write(file("db")).ok("up", "-q");
    assert.match(
      named,
      /service orphans_old is no longer in the compose file but is still deployed.*--prune/,
    );
    assert.doesNotMatch(named, /debug/);
    const beside = /orphans_db is no longer in the compose file but still writes to orphans_data.*--prune/;
    assert.match(
      await stack.write(file("store", "", "/var/lib/postgresql/data")).fails("up", "-q"),
      /shared:data: orphans_store and orphans_db would write to volume orphans_data .*--prune/s,
    );
    assert.match(await stack.write(file("store")).ok("up", "-q"), beside);
    await stack.ok("service", "rm", "orphans_store");

    stack.write(
      file("store", `check: {image: busybox, command: "false", restart: "no", depends_on: [store]}`),
    );
    assert.match(await stack.fails("up", "-q", "--prune"), /orphans_check failed/);
    assert.equal((await running("orphans_old")).length, 1);
    await until("db is back", async () => (await stack.sh("db", "cat /data/file")) === "rows", 60_000);

    assert.match(
      await stack.write(file("store")).ok("up", "-q", "--remove-orphans"),
      /orphans_debug belongs to an inactive profile and keeps running: to remove it, use creel down debug/,
    );
    assert.equal(await services(), "orphans_debug\norphans_store");
    assert.equal(await stack.sh("store", "cat /data/file"), "rows");
    await stack.ok("down");
  });

  it("works on single services: up, restart with dependents, logs of one task, a changed hook, down, and a detached run", async () => {
    const stack = project("single", {
      "app/compose.yaml": `services:
  db: {${IDLE}, pre_start: [{command: "echo \${HOOK:-1}"}]}
  web: {image: busybox, command: [sh, -c, "echo up; sleep 1000"], stop_signal: SIGKILL, ${quick("replicas: 2")}, depends_on: {db: {condition: service_started, restart: true}}}
  other: {${IDLE}, networks: [missing], secrets: [unset]}
  beside: {${IDLE}, network_mode: "service:other"}
networks: {missing: {external: true}}
secrets: {unset: {environment: UNSET}}`,
      ".env": "COMPOSE_FILE=app/compose.yaml\nCOMPOSE_PROJECT_NAME=single",
    });
    await stack.ok("up", "-q", "web");
    const logged = await until("a line", async () => (await stack.ok("stack", "logs", "web.2")) || undefined);
    assert.match(logged, /^web\.2 +\| up$/);
    for (const args of [
      ["stack", "logs", "web.9"],
      ["stack", "logs", "db", "web.9"],
      ["service", "logs", "single_web.9"],
    ]) {
      const { code, stderr } = await stack.run(args);
      assert.deepEqual([code, /single_web has no task 9/.test(stderr)], [1, true], stderr);
    }
    assert.match(await stack.ok("stack", "ps", "-p", "single"), /single_web\.2/);
    assert.match(await stack.ok("stack", "services", "--project", "single"), /single_web/);
    assert.match((await stack.run(["stack", "ps", "web"])).stderr, /Nothing found in stack: web/);
    assert.match((await stack.run(["stack", "ps", "-p", "single", "other"])).stderr, /single or other/);
    const web = await running("single_web");
    await stack.ok("stack", "restart", "-q", "db");
    assert.equal((await running("single_web")).filter((id) => !web.includes(id)).length, 2);
    const plan = await stack.write({ "app/.env": "HOOK=2\nUNSET=set" }).run(["plan", "up", "db"]);
    assert.match(plan.stdout, /single_db .*restarts with single_db-pre-start-1/);
    const config = await stack.run([
      "stack",
      "config",
      "--project-directory",
      "app",
      "--no-interpolate",
      "--format",
      "json",
    ]);
    assert.match(JSON.parse(config.stdout).services.db.pre_start[0].command.join(" "), /HOOK:-1/);
    const alone = await stack.run(["plan", "up", "--no-deps", "beside"]);
    assert.match(alone.stderr, /beside cannot start until other is deployed/);

    await stack.ok("down", "db");
    assert.equal(await stack.ok("stack", "services", "--format", "{{.Name}}"), "single_web");
    stack.write({ "run.env": "WHO='a $b'" });
    assert.match(
      await stack.ok("stack", "run", "-d", "--env-from-file", "run.env", "db"),
      /^single_db-run-\w+$/m,
    );
    assert.equal(await stack.sh("db", "echo $WHO"), "a $b");
    await stack.ok("down");
  });

  it("applies a change of a network or volume, or refuses it with commands that do", async () => {
    const stack = project("settings", {
      "compose.yaml": `services:
  app: {image: busybox, ${SLEEP}, ${on("node2")}, volumes: [disk:/disk, shared:/shared]}
networks: {default: {internal: "\${INTERNAL:-false}", attachable: "\${OPEN:-false}", ipam: {config: [{subnet: "\${NET:-10.77.1.0/24}"}]}}}
volumes:
  disk: {driver_opts: {type: none, o: bind, device: "\${DEVICE:-/etc}"}}
  shared: {external: true, name: "\${SHARED:-uploads}"}`,
    });
    const set = (variables: string) => stack.write({ ".env": variables });
    await cli("node2").ok("volume", "create", "uploads");
    assert.match(
      await set("SHARED=upload").fails("up"),
      /volume "upload" is declared as external, but no node has it/,
    );
    await set("").ok("up", "-q");
    assert.match(
      await set("INTERNAL=true").fails("up"),
      /its internal cannot be changed.*creel down --project settings/,
    );
    assert.match(await set("NET=10.77.2.0/24").fails("plan", "up"), /its subnet cannot be changed/);
    assert.match(await set("OPEN=true").ok("up", "-q"), /Updating network settings_default.*attachable/);
    assert.equal(
      await cli().ok("network", "inspect", "--format", "{{.Attachable}}", "settings_default"),
      "true",
    );

    const refusal = await set("DEVICE=/usr").fails("up");
    assert.match(refusal, /volume settings_disk exists with another device/);
    for (const [, command = ""] of refusal.matchAll(/^ +creel (.*)$/gm))
      await until(command, () => stack.ok(...command.split(" ")), 120_000);
    assert.equal(await stack.sh("app", "ls -d /disk/bin"), "/disk/bin");
    await stack.ok("down");
  });

  it("keeps an image by pull_policy, and takes images by id and as mounts to other nodes", async () => {
    const image = `${(await TestRegistry.start(fixture.lab)).address}/db:1`;
    const publish = async (version: string) => {
      await load(image, version);
      await cli().ok("push", image);
      await cli().ok("rmi", image);
    };
    await publish("old");
    await load("assets:1", "assets");
    await load("tool:1", "tool");
    const id = await cli().ok("image", "inspect", "--format", "{{.Id}}", "tool:1");
    const stack = project("pulls", {
      "compose.yaml": `services:
  db: {image: "${image}", pull_policy: "\${POLICY:-missing}", ${SLEEP}, ${on("node2")}}
  web: {image: "${id.slice("sha256:".length)}", ${SLEEP}, ${on("node2")}, depends_on: [db], volumes: [{type: image, source: "assets:1", target: /assets}]}`,
    });
    assert.match(
      await stack.write({ ".env": "POLICY=never" }).fails("up"),
      /no node has .*db:1, and its pull policy is never/,
    );
    await stack.write({ ".env": "" }).ok("up", "-q");
    assert.equal(await stack.sh("web", "cat /version /assets/version"), "toolassets");
    await publish("new");
    assert.match(await stack.ok("up", "-q"), /Nothing to change/);
    await stack.ok("up", "-q", "--pull", "always");
    assert.equal(await stack.sh("db", "cat /version"), "new");
    await stack.ok("down");
  });

  it("restarts no database for a named service, or for the same image in an index", async () => {
    const { address } = await TestRegistry.start(fixture.lab, { port: 5001 });
    const image = `${address}/postgres:1`;
    const publish = async (version: string) => {
      await load(image, version);
      await cli().ok("push", image);
      await cli().ok("rmi", image);
    };
    const lookUp = () =>
      fixture.lab
        .rest("node1")
        .get<{ Descriptor: { digest: string }; Platforms: object[] }>(`/distribution/${image}/json`);
    await publish("15");
    const stack = project("moved", {
      "compose.yaml": `services:
  db: {image: "${image}", ${SLEEP}, ${on("node2")}, volumes: [/data]}
  web: {${IDLE}, depends_on: [db]}`,
    });
    await stack.ok("up", "-q");
    const before = await running("moved_db");

    const { Descriptor, Platforms } = await lookUp();
    const mediaType = "application/vnd.oci.image.index.v1+json";
    const index = { schemaVersion: 2, mediaType, manifests: [{ ...Descriptor, platform: Platforms[0] }] };
    const upload = ["-XPUT", "-H", `Content-Type: ${mediaType}`, "-d", JSON.stringify(index)];
    const put = fixture.lab.exec("node1", [
      "curl",
      "-fsS",
      "--noproxy",
      "*",
      ...upload,
      `http://${address}/v2/postgres/manifests/1`,
    ]);
    assert.equal(put.code, 0, put.stderr);
    assert.notEqual((await lookUp()).Descriptor.digest, Descriptor.digest);
    assert.match(await stack.ok("up", "-q"), /Nothing to change/);

    await publish("17");
    await stack.ok("up", "-q", "web");
    assert.deepEqual(await running("moved_db"), before);
    await stack.ok("up", "-q", "db");
    assert.equal(await stack.sh("db", "cat /version"), "17");
    await stack.ok("down");
  });

  it("keeps the images of the history through a prune, and removes them from all nodes when they leave it", async () => {
    const file = (tag: string, label = 0) => ({
      "compose.yaml": `services: {app: {image: "${tag}", ${SLEEP}, labels: [n=${label}], deploy: {replicas: ${label > 0 ? 0 : 1}, update_config: {monitor: 100ms}, placement: {constraints: [node.hostname == node2]}}}}`,
    });
    await load("kept:1", "first");
    await load("kept:2", "second");
    const id = await cli().ok("image", "inspect", "--format", "{{.Id}}", "kept:2");
    const has = async (node: string) => (await cli(node).ok("images", "-aq", "--no-trunc")).includes(id);
    const stack = project("history", file("kept:1"));
    await stack.ok("up", "-q");
    await stack.write(file("kept:2")).ok("up", "-q");
    await stack.write(file("kept:1", 1)).ok("up", "-q");
    await until(
      "the tasks are gone",
      async () => !(await cli("node2").ok("ps", "-a")).includes("history_app"),
    );
    for (const node of ["node1", "node2"]) await cli(node).ok("system", "prune", "-af");
    await stack.ok("stack", "rollback", "-q", "history", "2");
    assert.equal(await stack.sh("app", "cat /version"), "second");

    for (let label = 2; label <= 13; label++) await stack.write(file("kept:1", label)).ok("up", "-q");
    await until("the worker has removed the image", async () => !(await has("node2")), 60_000);
    assert.ok(await has("node1"), "the image stays where it has the user's tag");
    await stack.ok("down");
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });

  it("lets a health check ask for its own service, and explains one without its program and a Traefik that sees one node", async () => {
    const check = (test: string, retries: number) =>
      `healthcheck: {test: ${test}, interval: 300ms, retries: ${retries}}`;
    const stack = project("health", {
      "compose.yaml": `services:
  web: {${HTTPD}, ${quick()}, ${check("wget -qO /dev/null http://web/passwd", 200)}}
  bare: {${HTTPD}, ${check("[CMD, curl, localhost]", 5)}}
  proxy: {image: "traefik:v3", pull_policy: never, volumes: [/var/run/docker.sock:/var/run/docker.sock]}`,
    });
    await stack.ok("up", "-q", "web");
    assert.match(
      await stack.fails("up", "-q", "--timeout", "20s", "bare"),
      /the health check's program is not in the image.*unlike docker compose/,
    );
    await load("traefik:v3", "");
    const { stderr } = await stack.run(["plan", "up", "proxy"]);
    assert.match(
      stderr,
      /proxy .* serves only the sites that run on its own node.*creel\.http\.hosts.*--providers\.swarm/,
    );
    await stack.ok("down");
  });
});
