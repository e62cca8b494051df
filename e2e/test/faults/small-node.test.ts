import assert from "node:assert/strict";
import { appendFileSync, existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { confine, holdMemory, hungryDockerfile, usedMemory, usedPids } from "../../src/lab/confine.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { Webhooks } from "../../src/servers/webhooks.ts";
import { eventually, until } from "../../src/wait.ts";

const PIDS = 1_000;
const LOGS = ["engine.log", "proxy.log"];

describe("a node with 1 GB of memory", () => {
  const fixture = useLab({ nodes: 1 });
  let project: Project;
  const inDataRoot = (name: string): string => join(fixture.lab.dir, "node1/data", name);
  const containers = (): string => `${fixture.lab.cgroup}/node1`;
  const start = (name: string, script: string, ...flags: string[]): Promise<string> =>
    project.ok(
      "service",
      "create",
      "-q",
      `--name=${name}`,
      "--stop-signal=KILL",
      "--update-monitor=1ms",
      ...flags,
      "busybox",
      "sh",
      "-c",
      script,
    );
  const inspect = async (name: string, field: string): Promise<string> =>
    project.ok("inspect", "-f", `{{${field}}}`, await project.ok("ps", "-q", "-f", `name=${name}.1`));
  const problems = async (): Promise<string[]> =>
    (await fixture.lab.rest("node1").get<{ Problems: { Summary: string }[] }>("/creel/status")).Problems.map(
      ({ Summary }) => Summary,
    );

  before(async () => {
    for (const log of LOGS) appendFileSync(inDataRoot(log), "{}\n".repeat(4 << 20));
    await confine(fixture.lab, { memory: 1 << 30, pids: PIDS });
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
    project = new Project(fixture.lab, "shop");
    await until("the manager leads", () => project.ok("node", "ls"));
  });

  afterEach(async () => {
    const services = await project.ok("service", "ls", "-q");
    if (services !== "") await project.ok("service", "rm", ...services.split("\n"));
    await until("the tasks are gone", async () => (await project.ok("ps", "-q")) === "");
  });

  it("kills a build rather than the database, and says why", async () => {
    await start("db", holdMemory(400));
    await until("the database has its memory", async () => usedMemory(containers()) > 400 << 20);
    const errors = await project.write({ Dockerfile: hungryDockerfile(3) }).fails("build", ".");
    assert.match(errors, /ran out of memory/);
    assert.equal(await inspect("db", ".State.OOMKilled"), "false");
  });

  it("gives a build less CPU than a task", async () => {
    const Dockerfile =
      "FROM busybox\nRUN cd /sys/fs/cgroup; test $(cat cpu/cpu.shares) = 128 || test $(cat cpu.weight) -lt 25";
    await project.write({ Dockerfile }).ok("build", ".");
  });

  it("alerts when a task without a limit loses a process and goes on", async () => {
    const webhooks = await Webhooks.start(fixture.lab);
    try {
      await project.ok("alert", "add", webhooks.url("/ops"));
      await start("calm", "sleep 100000", "--limit-memory=64m");
      await start("db", holdMemory(1_100));
      await webhooks.receives("/ops", /db ran out of memory.*on node1/);
      assert.deepEqual(await problems(), ["db ran out of memory"]);
      await project.ok("service", "update", "-d", "--args=sleep 100000", "db");
      await eventually("the update ends the problem", async () => assert.deepEqual(await problems(), []));
    } finally {
      webhooks.stop();
    }
  });

  it("says whether a task's limit or the node's memory ran out", async () => {
    const says = (text: RegExp) =>
      eventually(String(text), async () => assert.match((await project.run(["status"])).stdout, text));
    await start("tight", holdMemory(100), "--limit-memory=64m");
    await says(/it reached its memory limit of 64MiB: raise/);
    await start("roomy", holdMemory(1_100), "--limit-memory=2g");
    await says(/the node was short of memory before it reached its memory limit of 2GiB/);
  });

  it("warns of a task that stays near its limit, but not of page cache [long]", async function () {
    this.timeout(360_000);
    const fill = (file: string) =>
      `dd if=/dev/zero of=${file} bs=64k count=960; cat ${file} ${file} >/dev/null; sleep 100000`;
    await start("cached", fill("/file"), "--limit-memory=64m");
    await start("full", fill("/dev/shm/file"), "--limit-memory=64m");
    const isReported = async () =>
      /full stays near its memory limit of 64MiB/.test(await project.ok("status"));
    await until("the risk is listed", isReported, 300_000, 5_000);
    assert.doesNotMatch(await project.ok("status"), /cached stays near/);
  });

  it("keeps working beside tasks that fork without end", async () => {
    // a shell exits when it cannot fork, so a child does that
    const forks = "(while :; do sleep 100000 & done) 2>/dev/null; echo refused; exec sleep 100000";
    const refused = (name: string) =>
      until("a fork fails", async () => /refused/.test(await project.ok("service", "logs", name)));
    await start("runaway", forks);
    await refused("runaway");
    assert.ok(usedPids(containers()) <= PIDS / 4);
    await start("allowed", forks, "--limit-pids=100000");
    await refused("allowed");
    assert.ok(usedPids(containers()) > 0.75 * PIDS && usedPids(containers()) <= 0.8 * PIDS);
  });

  it("rotates its logs, and counts them in system df", async () => {
    for (const log of LOGS.map(inDataRoot))
      await until(`${log} is rotated`, async () => existsSync(`${log}.1`) && statSync(log).size < 1 << 20);
    assert.match(await project.ok("system", "df"), /^Logs +- +- +2[\d.]+MB.*\nCluster State +- +- +[1-9]/m);
  });

  it("removes the tags that up has built when they leave the history, but nothing of the user's", async () => {
    const deploy = (n: number): Promise<string> =>
      project
        .write({
          "compose.yaml": `services: {web: {image: "app:${n}", build: ., deploy: {replicas: 0}}}`,
          Dockerfile: `FROM busybox\nENV VERSION=${n}`,
        })
        .ok("up", "-q", "--now");
    await loadEverywhere(fixture.lab, [await busyboxImage("app:1")]);
    for (let n = 1; n <= 6; n++) await deploy(n);
    await project.ok("tag", "app:2", "app:stable");
    await project.ok("create", "app:3");
    await project.ok("service", "create", "-d", "--replicas=0", "--no-resolve-image", "app:4");
    await project.ok("save", "-o", "../app.tar", "app:5");
    await project.ok("load", "-i", "../app.tar");
    const id = await project.ok("images", "-q", "app:6");
    const history = Array.from({ length: 10 }, (_, i) => 7 + i);
    for (const n of history) await deploy(n);
    await eventually("old tags are gone", async () => {
      const tags = (await project.ok("images", "--format={{.Tag}}", "app")).split("\n");
      assert.deepEqual(tags.sort(), [1, "stable", 3, 4, 5, ...history].map(String).sort());
      assert.match(await project.fails("image", "inspect", id), /no such image/i);
    });
  });
});
