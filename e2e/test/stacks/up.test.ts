import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, cpSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { buildImage } from "../../../tools/src/image.ts";
import { root } from "../../../tools/src/root.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { programsImage } from "../../src/database/programs.ts";
import { busyboxFiles, busyboxImage, loadEverywhere, withLibraries } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { requireStatus, until } from "../../src/wait.ts";

/** A service that runs until it is stopped, and whose update is not watched for long. */
const IDLE =
  "image: busybox, command: sleep 1000, stop_signal: SIGKILL, deploy: {update_config: {monitor: 100ms}}";

describe("creel up", () => {
  const fixture = useLab({ nodes: 3 });
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage(), await programsImage()]);
  });
  const project = (name: string, files: Record<string, string | Buffer> = {}) =>
    new Project(fixture.lab, name).write(files);
  const states = (stack: string) =>
    creel(fixture.lab).ok("stack", "history", "--format", "{{.State}}", stack);

  it("takes PostgreSQL, nginx and an application through a change, a failing migration and a rollback, and no request fails [main]", async () => {
    const notes = project("notes");
    cpSync(join(root, "e2e/stacks/notes"), notes.dir, { recursive: true });
    chmodSync(join(notes.dir, "initdb/schema.sql"), 0o600);
    const release = (version: number, sql = `insert into migrations values (${version});`) =>
      notes.write({ "app/version": `${version}`, "app/migration.sql": sql });
    let count = 0;
    async function visit(): Promise<string> {
      const { address } = fixture.lab.nodes[count++ % 3]!;
      const answer = await fetch(`http://${address}:8080/notes`, {
        signal: AbortSignal.timeout(60_000),
        headers: { connection: "close" },
      });
      const body = await answer.text();
      requireStatus(answer.status, 200, body);
      return `${answer.headers.get("theme")} ${body.trim()}`;
    }

    const plan = await notes.ok("plan", "up");
    assert.match(plan, /\.\/data: creating volume notes_data-\w+ on the task's node/);
    assert.match(plan, /\.\/initdb: uploading 2 files/);
    assert.equal(await creel(fixture.lab).ok("service", "ls", "-q"), "");
    await notes.ok("up");
    await until(
      "every node answers",
      async () => (await Promise.all([visit(), visit(), visit()])).length > 0,
    );
    assert.match(await visit(), /^light v1 1 /);
    // this manager's cache does not have the build
    notes.node = "node2";
    assert.match(await notes.ok("up", "-q"), /^Nothing to change in stack notes$/);
    notes.node = "node1";

    const seen: string[] = [];
    const failures: string[] = [];
    let isOver = false;
    const traffic = (async () => {
      for (; !isOver; await delay(100))
        await visit().then(
          (each) => seen.push(each),
          (error) => failures.push(`${error} ${error.cause}`),
        );
    })();
    try {
      release(2).write({
        "nginx.conf": readFileSync(join(notes.dir, "nginx.conf"), "utf8").replace("light", "dark"),
      });
      assert.match(
        await notes.ok("plan", "up"),
        /notes_app is updated: image notes_app.*\n.*notes_web is updated: files \.\/nginx\.conf\n/,
      );
      assert.doesNotMatch(await notes.ok("up", "-q"), /notes_db/);
      assert.match(await visit(), /^dark v2 1,2 /);

      release(3, "alter table nothing add column x int;");
      const failure =
        /compose\.yaml:21: service notes_migrate failed on node\d: exit 3\n[\s\S]*relation "nothing" does not exist/;
      assert.match(await notes.fails("up", "-q"), failure);
      assert.match(await notes.ok("why", "notes_app"), failure);
      assert.match(await visit(), /^dark v2 1,2 /);

      await notes.ok("stack", "rollback", "-q", "--skip-jobs", "notes", "1");
      assert.match(await visit(), /^light v1 1,2 /);
    } finally {
      isOver = true;
      await traffic;
    }
    assert.deepEqual(failures, []);
    assert.deepEqual(
      seen.filter((each) => /v2 1 |v3/.test(each)),
      [],
      "no code runs before its migration",
    );
    assert.ok(Number((await visit()).split(" ").at(-1)) > seen.length, "no note is lost");
    assert.match(
      await notes.ok("stack", "history"),
      /\n4 +completed .* rollback to 1, migrate \(skipped\), app \(image\).*\n3 +failed .*\n2 +completed .*\n1 +completed/,
    );

    assert.match(
      await notes.fails("down", "--all-volumes"),
      /removes stack notes and all data in notes_data-\w+ on node\d.*--force/,
    );
    assert.match(await notes.ok("down", "--all-volumes", "--force"), /Removing volume notes_data-/);
    assert.match(await notes.fails("stack", "history"), /has no deployments/);
  });

  it("gives the keys that docker stack ignores their meaning, and serves the daily work [long]", async () => {
    const idle = "image: busybox, command: sleep 1000, stop_signal: SIGKILL";
    const serve = (text: string) =>
      `image: busybox, stop_signal: SIGKILL, command: [sh, -c, 'echo up; echo ${text} > /tmp/index.html; exec busybox httpd -f -h /tmp']`;
    await docker(fixture.lab).ok("network", "create", "-d", "overlay", "common");
    const common = "networks: {common: {external: true}}";
    const other = project("other", {
      "compose.yaml": `services: {api: {${serve("other")}, networks: [common]}}\n${common}`,
    });
    const keys = project("folder", {
      ".env": "COMPOSE_PROJECT_NAME=keys\nCOMPOSE_PROFILES=more\n",
      "parts/api.yaml": `services: {api: {${serve("own")}, container_name: the-api, networks: [common], volumes: [/state]}}\n${common}`,
      "compose.yaml": `version: "2.4"
include: [parts/api.yaml]
services:
  client:
    {${idle}, profiles: [more], mem_limit: 64m, pids_limit: 50, cpu_shares: 512, links: ["api:backend"], external_links: ["other_api:foreign"], platform: "",
     environment: {FORMAT: "{{ name }}", SLOT: "{{.Task.Slot}}", VERSION: 1.10}, networks: {common: , lan: {ipv4_address: 10.77.0.9}}}
  side: {${idle}, network_mode: "service:api", pid: "service:api", volumes_from: [api]}
  hooked:
    {${idle}, user: "1000", volumes_from: [api], pre_stop: [{command: touch /state/stopped, user: root}],
     post_start: [{command: [sh, -c, "sleep 1; echo $$WHO > started"], user: root, working_dir: /state, environment: [WHO=hook]}]}
  alone: {${idle}, network_mode: none}
  peers:
    image: busybox
    command: sleep 1000
    stop_signal: SIGKILL
    networks: [lan]
    labels: {creel.dns.starting: "true"}
    healthcheck: {test: "test -e /tmp/found || { test $$(nslookup tasks.peers. | grep -c 10.77) = 2 && touch /tmp/found; }", start_period: 5m, start_interval: 200ms}
    deploy: {replicas: 2, restart_policy: {condition: always}}
  report: {image: busybox, command: echo reported, profiles: [jobs]}
networks: {lan: {driver: bridge, ipam: {config: [{subnet: 10.77.0.0/24}]}}}
`,
    });
    await Promise.all([other.ok("up", "-q"), keys.ok("up", "-q")]);
    const names =
      "for name in api api api api api api the-api backend tasks.api other_api foreign; do wget -qO- $name; done | tr '\\n' ' '";
    await until(
      "the names are known",
      async () => (await keys.sh("client", names)) === `${"own ".repeat(9)}other other`,
    );
    assert.equal(await keys.sh("client", "echo $FORMAT $SLOT $VERSION"), "{{ name }} 1 1.10");
    const limits =
      "cd /sys/fs/cgroup; cat memory/memory.limit_in_bytes pids/pids.max 2>/dev/null || cat memory.max pids.max";
    assert.equal(await keys.sh("client", limits), `${64 << 20}\n50`);
    assert.match(await keys.sh("peers", "nslookup client."), /10\.77\.0\.9\b/);
    assert.equal(await keys.sh("alone", "ls /sys/class/net"), "lo");
    assert.equal(await keys.sh("api", "cat /state/*"), "hook");
    await keys.ok("service", "scale", "-d", "keys_hooked=0");
    await until("the hook before the stop", () => keys.sh("api", "ls /state/stopped"));
    await keys.sh("api", "echo shared > /state/file");
    assert.equal(
      await keys.sh("side", "wget -qO- 127.0.0.1; cat /state/file; ps | grep -c '[h]ttpd -f'"),
      "own\nshared\n1",
    );

    const script = "cat; wget -qO- api; exit 7";
    assert.deepEqual(await keys.run(["stack", "run", "client", "sh", "-c", script], "typed\n"), {
      stdout: "typed\nown\n",
      stderr: "",
      code: 7,
    });
    assert.equal(await keys.ok("stack", "run", "api", "cat", "/state/file"), "shared");
    assert.doesNotMatch(await keys.ok("service", "ls"), /-run-/);
    assert.match(await keys.ok("stack", "logs"), /^api\.1 +\| up$/m);
    assert.match(await keys.ok("logs", "keys_api"), /\| up$/);
    assert.match(await keys.fails("stack", "exec", "apo", "true"), /did you mean api\?/);
    assert.match(await keys.fails("deploy"), /use creel up/);
    const forward = keys.start("port-forward", "api", "0:80");
    try {
      const address = /127\.0\.0\.1:\d+/.exec(`${await once(forward.stdout!, "data")}`)![0];
      assert.equal(await (await fetch(`http://${address}/`)).text(), "own\n");
    } finally {
      forward.kill();
    }

    if (process.env.CREEL_TEST_LONG) {
      await creel(fixture.lab).ok("service", "update", "--force", "-q", "keys_api");
      await until(
        "the task follows",
        async () => (await keys.sh("side", "wget -qO- 127.0.0.1")) === "own",
        120_000,
      );
    }
    await Promise.all([other.ok("down"), keys.ok("down", "-v", "--force")]);
  });

  it("refuses bad input by file and line, and the old version serves on [long]", async () => {
    const file = (more = "", web = "") => ({ "compose.yaml": `services:\n  web: {${IDLE}${web}}\n${more}` });
    const bad = project("bad", file());
    await bad.ok("up", "-q");
    const task = () => bad.ok("service", "ps", "-q", "bad_web");
    const before = await task();
    const changed = ", environment: [NEW=1]";

    bad.write({ ...file("", `${changed}, volumes: [./big:/big]`), "big/file": Buffer.alloc(17 << 20) });
    assert.match(
      await bad.fails("up"),
      /compose\.yaml:2:\d+: services\.web\.volumes\[0\]: \.\/big: too large to upload: .* 16 MiB/,
    );
    bad.write({ ...file("", `${changed}, volumes: [./conf:/conf]`), "conf/a": "a" });
    symlinkSync("../big/file", join(bad.dir, "conf/b"));
    assert.match(
      await bad.fails("up"),
      /compose\.yaml:2:\d+: .* \.\/conf: the symlink b points outside it, to \.\.\/big\/file/,
    );
    bad.write({
      ...file("  app: {build: app}", changed),
      "app/Dockerfile": "FROM busybox\nRUN echo no compiler; exit 9\n",
    });
    const unbuilt = await bad.fails("--debug", "up", "-q");
    assert.match(unbuilt, /no compiler[\s\S]*compose\.yaml:3: services\.app\.build: .*9/);
    // a tag is resolved during the builds, unless one of them creates it
    assert.deepEqual(unbuilt.match(/(?<=\/distribution\/)\w+/g), ["busybox"]);
    const sick = 'healthcheck: {test: "echo no disk; false", interval: 100ms, retries: 1}';
    // a program that does not listen yet may still be starting, and would get five minutes
    const listening = IDLE.replace("sleep 1000", "busybox httpd -f");
    bad.write(
      file(`  db: {${listening}, ${sick}}`, `${changed}, depends_on: {db: {condition: service_healthy}}`),
    );
    assert.match(
      await bad.fails("up", "-q"),
      /compose\.yaml:3: service bad_db cannot converge: .*unhealthy container: no disk\nNot deployed: bad_web/,
    );
    assert.equal(await task(), before);
    const typo = project("typo", file(`  db: {${IDLE}}`, ", links: [db], depends_on: db"));
    for (const _ of [1, 2])
      assert.match(await typo.ok("up", "-q"), /compose\.yaml:2:\d+: .*must be a list.*depends_on is ignored/);
    typo.write({ "compose.yaml": "services: {web: {image: busybox, scale: 150000}}" });
    assert.match(
      await typo.run(["plan", "up"]).then(({ stdout, stderr }) => stdout + stderr),
      /Fits: no[\s\S]*150000 replicas: the plan shows only/,
    );
    await typo.ok("down");
    bad.write(file("", `, post_start: [{command: "sh -c 'echo no key; exit 4'"}]`));
    assert.match(
      await bad.fails("up", "-q"),
      /compose\.yaml:2: service bad_web .*post_start exited with code 4: no key/,
    );
    await bad.ok("down");
  });

  it("builds with the secrets and the ssh agent of the client, which stay out of the image [long]", async () => {
    const files = [...busyboxFiles(["sh", "wc", "cat", "ls", "sleep"]), ...withLibraries("/usr/bin/ssh-add")];
    await fixture.lab.rest("node1").post("/images/load", await buildImage({ tag: "ssh-add", files }));
    const built = project("built", {
      token: Buffer.alloc(100_000, "x"),
      Dockerfile: `FROM ssh-add
RUN --mount=type=secret,id=npm,required --mount=type=secret,id=other cat /run/secrets/* | wc -c > /seen
RUN --mount=type=ssh,required ssh-add -l >> /seen`,
    });
    const [key, socket] = [join(built.dir, "key"), join(fixture.lab.dir, "agent")];
    execFileSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-C", "the-key", "-f", key]);
    const agent = spawn("ssh-agent", ["-D", "-a", socket], { stdio: "ignore" });
    try {
      const env = { ...process.env, SSH_AUTH_SOCK: socket };
      await until("the agent has the key", async () =>
        execFileSync("ssh-add", ["-q", key], { env, stdio: "pipe" }),
      );
      assert.match(await built.fails("build", "-q", "--secret", "id=other,src=token", "."), /secret npm/);
      assert.match(await built.fails("build", "--ssh", `default=${key}`, "."), /load the key with ssh-add/);
      const build = `{secrets: [{source: token, target: npm}], ssh: ["default=${socket}"]}`;
      built.write({
        "compose.yaml": `services: {app: {build: ${build}, command: sleep 1000, stop_signal: SIGKILL}}\nsecrets: {token: {file: token}}`,
      });
      await built.ok("up", "-q");
      assert.match(
        await built.sh("app", "cat /seen; ls /run/secrets 2>&-; true"),
        /^100000\n256 \S+ the-key \(ED25519\)$/,
      );
    } finally {
      agent.kill();
    }
    await built.ok("down");
  });

  it("shares a stack with docker, which does not know that a service is a job [long]", async () => {
    const version = (n: number) => ({
      "compose.yaml": `services: {once: {image: busybox, command: echo version ${n}, restart: "no"}}`,
    });
    const both = project("both", version(1));
    await both.ok("up", "-q");
    both.write(version(2));
    await docker(fixture.lab).ok("stack", "deploy", "-d", "-c", join(both.dir, "compose.yaml"), "both");
    await until("it has run", async () => /version 2/.test(await both.ok("stack", "logs")));
    assert.match(await both.ok("service", "ls", "-f", "name=both_once"), /replicated job/);
    await both.write(version(3)).ok("up", "-q");
    assert.deepEqual((await both.ok("stack", "logs")).match(/\d$/gm), ["1", "2", "3"]);
    await both.ok("down");
  });

  it("keeps what tasks write beside sent files, and a secret that was rotated [long]", async () => {
    const site = project("site", {
      "compose.yaml": `services: {web: {${IDLE}, user: app, secrets: [key], volumes: [./www:/www, ./bin:/opt:ro]}}\nsecrets: {key: {file: key}}`,
      "www/a": "a1",
      "www/old": "old",
      "bin/large": Buffer.alloc(9 << 20, "x"),
      key: "first",
    });
    await site.ok("up", "-q");
    await site.sh("web", "echo upload > /www/upload");
    await site.run(["secret", "rotate", "site_key", "--from", "-"], "rotated");
    rmSync(join(site.dir, "www/old"));
    assert.match(await site.ok("up", "-q"), /keeping old.* use --overwrite \.\/www/);
    assert.match(
      await site.write({ "www/a": "a2 " }).ok("up", "-q", "--overwrite", "./www"),
      /secret site_key was rotated since its file was deployed, and keeps that value/,
    );
    assert.equal(
      await site.sh("web", "cat /www/* /run/secrets/key; stat -c ' %s' /opt/large"),
      `a2 upload\nrotated ${9 << 20}`,
    );
    await site.sh("web", "echo edited > /www/a");
    assert.match(
      await site.write({ "www/a": "a3" }).fails("up", "-q"),
      /\.\/www\/a: your local change conflicts with/,
    );
    assert.equal(await site.sh("web", "cat /www/a"), "edited");
    await site.write({ "www/a": "a2 ", key: "second" }).ok("up", "-q");
    assert.equal(await site.sh("web", "cat /run/secrets/key"), "second");
    await site.ok("down", "-v", "--force");
  });

  it("goes on without its client, and two at once do not mix [long]", async () => {
    const version = (n: number) => ({
      "compose.yaml": `services:
  first: {image: busybox, command: sleep 2, environment: [V=${n}]}
  second: {${IDLE}, environment: [V=${n}], depends_on: {first: {condition: service_completed_successfully}}}`,
    });
    const [a, b] = [project("a", version(1)), project("b", version(2))];
    const client = a.start("up", "-p", "pair");
    await once(client.stdout!, "data");
    client.kill("SIGKILL");
    b.node = "node2";
    await b.ok("up", "-q", "-p", "pair");
    assert.equal(await states("pair"), "completed\ncompleted");
    assert.equal(await b.ok("stack", "exec", "-p", "pair", "second", "sh", "-c", "echo $V"), "2");
    assert.equal(
      await b.ok("service", "ps", "--format", "{{.Error}}{{.DesiredState}}", "pair_second"),
      "Running\nShutdown",
    );
    await b.ok("down", "-p", "pair");
  });

  it("rolls back to an image whose node is gone [long]", async () => {
    const version = (n: number) => ({
      Dockerfile: `FROM busybox\nRUN echo ${n} > /version\nCMD sleep 1000\n`,
    });
    const placed = "deploy: {placement: {constraints: [node.labels.here == yes]}}";
    const gone = project("gone", {
      "compose.yaml": `services: {app: {build: ., stop_signal: SIGKILL, ${placed}}}`,
      ...version(1),
    });
    await gone.ok("node", "update", "--label-add", "here=yes", "node1");
    await gone.ok("up", "-q");
    await gone.write(version(2)).ok("up", "-q");
    await fixture.lab.kill("node1");
    try {
      gone.node = "node2";
      await until("a new leader", () => gone.ok("node", "update", "--label-add", "here=yes", "node3"));
      await gone.ok("stack", "rollback", "-q");
      assert.equal(await gone.sh("app", "cat /version"), "1");
      await gone.ok("down", "-d");
    } finally {
      await fixture.lab.restart("node1");
      takeOffline(fixture.lab);
    }
  });
});
