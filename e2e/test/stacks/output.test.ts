import assert from "node:assert/strict";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { ask } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";

/** What a busy machine may add: waits of 15 seconds or more, and warnings about slow responses. */
const FROM_LOAD = /\((1[5-9]|[2-5]\d|\d+m\d+)s so far\)$|is much slower|could not be checked/;
const linesOf = (output: string): string[] =>
  output.split("\n").filter((line) => line && !FROM_LOAD.test(line));

describe("the output of creel up", () => {
  const fixture = useLab({ nodes: 1 });
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });

  function releases(name: string): (version: string, start?: string) => Project {
    const project = new Project(fixture.lab, name);
    return (version, start = "exec busybox httpd -f -h /tmp") =>
      project.write({
        "compose.yaml": `services:
  db: {image: busybox, command: sleep 100000, stop_signal: SIGKILL}
  migrate: {image: busybox, command: echo ${version}, restart: "no", depends_on: [db]}
  web:
    image: busybox
    command: [sh, -c, "echo ${version} > /tmp/index.html; ${start}"]
    stop_signal: SIGKILL
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {labels: {creel.http.hosts: ${name}.internal, creel.http.port: "80", creel.http.https: "off"}}`,
      });
  }

  it("fits three services in 12 lines, and ends a failure with what runs now", async () => {
    const release = releases("blog");
    const { code, stdout, stderr } = await release("v1").run(["up", "--probation=2s"]);
    assert.equal(code, 0, stderr);
    assert.ok(linesOf(stdout + stderr).length <= 12, stdout + stderr);
    assert.match(stdout, /\nblog_web: ready, and live at http:\/\/blog\.internal\n/);
    assert.match(stdout, /\nDeployment 1 of stack blog is complete \([\dm.]+s\)\nhttp:\/\/blog\.internal\n$/);

    const broken = release("v2", "echo no title; exit 1");
    const failure = await broken.run(["up", "--json", "--probation=10m"]);
    const { Result, Error: cause, Next } = JSON.parse(failure.stdout);
    assert.deepEqual([failure.code, Result], [1, "failed"]);
    assert.match(cause, /^compose\.yaml:4: service blog_web /);
    assert.ok(failure.stderr.includes(`Deployment 2 of stack blog failed:\n${cause}\n`), failure.stderr);
    assert.deepEqual(linesOf(failure.stderr).slice(-5), [
      "Running now:",
      "  blog_db: unchanged",
      "  blog_migrate: job completed; its changes to data remain",
      "  blog_web: previous version, 1/1 replicas, http://blog.internal",
      `Next: ${Next}`,
    ]);
    assert.equal((await ask(fixture.lab.node("node1").address, "http://blog.internal/")).body, "v1\n");
    assert.match(await broken.ok(...Next.split(" ").slice(1)), /blog_web/);
    await broken.ok("down");
  });

  it("ends with --until-live while the cluster goes on, and can still roll back", async () => {
    const release = releases("news");
    const page = async () => (await ask(fixture.lab.node("node1").address, "http://news.internal/")).body;
    await release("v1").ok("up", "--probation=0s");
    const project = release("v2");
    const { code, stdout, stderr } = await project.run(["up", "--until-live", "--json", "--probation=1h"]);
    assert.equal(code, 0, stderr);
    assert.partialDeepStrictEqual(JSON.parse(stdout), {
      Result: "on-probation",
      Address: "http://news.internal",
    });
    assert.match(stderr, /still on probation: a rollback may follow/);
    await until("the new version", async () => (await page()) === "v2\n");

    await project.ok("stack", "cancel", "news");
    await until("the old version", async () => (await page()) === "v1\n");
    assert.equal((await release("v3", "exit 1").run(["up", "--until-live", "--probation=1h"])).code, 1);
    assert.match((await project.run(["up", "--until-live", "--detach"])).stderr, /cannot be used with/);
    await project.ok("down");
  });

  it("fails with --until-live if a version that has to stop first serves only errors", async () => {
    const project = new Project(fixture.lab, "wiki");
    const up = (status: string, probation: string) =>
      project
        .write({
          "compose.yaml": `services:
  web:
    image: busybox
    command: [sh, -c, "mkdir /tmp/cgi-bin; cd /tmp/cgi-bin; printf '#!/bin/sh\\necho Status: ${status}; echo' > index.cgi; chmod +x *; exec busybox httpd -f -h /tmp"]
    stop_signal: SIGKILL
    volumes: [data:/data]
    labels: {creel.http.hosts: wiki.internal, creel.http.port: "80", creel.http.https: "off"}
volumes: {data: {}}`,
        })
        .run(["up", "--until-live", `--probation=${probation}`]);
    assert.equal((await up("200 OK", "0s")).code, 0);
    const good = await up("200 Fine", "5s");
    assert.deepEqual(
      [good.code, good.stdout.includes("wiki_web: ready, and live at")],
      [0, true],
      good.stderr,
    );
    const { code, stdout } = await up("500 Broken", "1h");
    assert.equal(code, 1);
    assert.doesNotMatch(stdout, /live/);
    await project.ok("down", "--volumes", "--yes");
  });

  it("does not wait with --until-live for a worker that finishes its job, and says so", async () => {
    const project = new Project(fixture.lab, "mail");
    const release = (version: number) =>
      project.write({
        "compose.yaml": `services:
  web: {image: busybox, init: true, command: busybox httpd -f -h /tmp, ports: ["8099:80"], environment: [V=${version}]}
  jobs: {image: busybox, command: sleep 10000${version}, stop_grace_period: ${version === 1 ? "1h" : "0s"}}`,
      });
    await release(1).ok("up", "--probation=0s");
    const old = (await project.ok("ps", "-q", "--filter", "name=mail_jobs")).trim();
    const { stdout, stderr } = await release(2).run(["up", "--until-live", "--json", "--probation=0s"]);
    assert.partialDeepStrictEqual(JSON.parse(stdout), { Result: "on-probation", Pending: ["mail_jobs"] });
    assert.match(stderr, /mail_web: ready, and live on port 8099\n.*Not updated yet: mail_jobs\n/s);
    await project.ok("kill", old);
    const result = await project.run(["up", "--json", "--probation=0s"]);
    assert.equal(JSON.parse(result.stdout).Result, "deployed");
    await project.ok("down");
  });

  it("says once what it has cost to kill containers that ignore SIGTERM", async () => {
    const project = new Project(fixture.lab, "deaf");
    const up = async (version: number, init: boolean): Promise<string> => {
      const service = `{image: busybox, command: sleep 10000${version}, stop_grace_period: 1s, init: ${init}}`;
      project.write({ "compose.yaml": `services:\n  mail: ${service}\n  jobs: ${service}` });
      const { code, stderr } = await project.run(["up", "--probation=0s"]);
      assert.equal(code, 0, stderr);
      return stderr;
    };
    await up(1, false);
    const notes = (await up(2, false)).split("\n").filter((line) => line.includes("killed"));
    assert.equal(notes.length, 1);
    assert.match(notes.join(), /of deaf_\w+, deaf_\w+ were killed .* cost [12]s\. Set init: true/);
    await up(3, true);
    assert.doesNotMatch(await up(4, true), /killed/);
    await project.ok("down");
  });

  it("is one JSON document for every kind of deployment [long]", async () => {
    const release = releases("shop");
    const shop = release("v1");
    const result = async (...args: string[]): Promise<unknown[]> => {
      const { Result, Deployment, Address } = JSON.parse((await shop.run([...args, "--json"])).stdout);
      return [Result, Deployment, Address];
    };
    const url = "http://shop.internal";
    assert.deepEqual(await result("up"), ["deployed", 1, url]);
    assert.deepEqual(await result("up"), ["deployed", 1, url]);
    release("v2");
    assert.deepEqual(await result("stack", "deploy", "-c", "compose.yaml", "shop"), ["deployed", 2, url]);
    assert.deepEqual(await result("stack", "rollback"), ["deployed", 3, url]);
    for (const mistake of ["--file=none.yaml", "--environment=none"])
      assert.deepEqual(await result("up", mistake), ["failed", undefined, undefined]);

    const client = release("v4").start("up", "--json", "--probation=1h");
    let progress = "";
    client.stderr!.on("data", (chunk) => (progress += chunk));
    const ended = Promise.all([text(client.stdout!), once(client, "close")]);
    await until("the probation", async () => /on probation/.test(progress)).finally(() =>
      client.kill("SIGINT"),
    );
    const [document, [code]] = await ended;
    assert.deepEqual([JSON.parse(document).Interrupted, code], [true, 130]);
    assert.match(progress, /To cancel it: creel .*stack cancel shop 4\n$/);
    await shop.ok("down");
  });
});
