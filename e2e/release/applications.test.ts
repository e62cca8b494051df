// A site, a job and backups that are in use while a cluster of the previous release is upgraded.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../tools/src/root.ts";
import { cliOf, creel, docker } from "../src/clients/cli.ts";
import { FolderRepository } from "../src/database/backups.ts";
import { note } from "../src/faults/faults.ts";
import { busyboxImage, loadEverywhere } from "../src/images/images.ts";
import { useLab } from "../src/lab/fixture.ts";
import { createSite, everywhere, openWebSocket, prepareSites, siteAuthority } from "../src/sites/sites.ts";
import { Visitors } from "../src/sites/visitors.ts";
import { until } from "../src/wait.ts";
import { install, PREVIOUS_RELEASE, useRelease } from "./releases.ts";

/** The worker first, the leader last. */
const ORDER = ["node4", "node3", "node2", "node1"];
const HOST = "shop.internal";
const WAIT_MS = 240_000;

interface JobRun {
  Iteration: number;
  ScheduledAt?: string;
  EndedAt?: string;
  Result: string;
}

describe("the applications of a cluster of the previous release that is upgraded", function () {
  const previous = useRelease(PREVIOUS_RELEASE);
  this.timeout(1_200_000);
  const fixture = useLab({ nodes: 4, managers: 3, installation: previous });
  const runs = new Map<string | undefined, JobRun>();
  /** The volume's content at each backup, by the backup's id. */
  const backups = new Map<string, string>();
  let visitors: Visitors;

  async function run(release: string, ...args: string[]): Promise<string> {
    const client = cliOf(join(release, "bin/creel"), {
      DOCKER_HOST: `unix://${fixture.lab.socket("node1")}`,
    });
    const { code, stdout, stderr } = await client.run(args, { timeout: WAIT_MS });
    assert.equal(code, 0, `creel ${args.join(" ")}: ${stdout}${stderr}`);
    return stdout.trimEnd();
  }

  const fileOf = (volume: string) =>
    readFileSync(join(fixture.lab.dir, "node3/data/volumes", volume, "_data/file"), "utf8");

  /** Collects the runs, since a job keeps only its last ones. Returns those that succeeded. */
  async function recordRuns(): Promise<JobRun[]> {
    const { Runs } = await fixture.lab.rest("node1").get<{ Runs: JobRun[] }>("/creel/jobs/tick");
    for (const each of Runs) runs.set(each.ScheduledAt, each);
    return [...runs.values()].filter(({ Result }) => Result === "succeeded");
  }

  async function backUp(release: string, text: string): Promise<void> {
    const node3 = docker(fixture.lab, "node3");
    await node3.ok(
      "exec",
      await node3.ok("ps", "-q", "-f", "name=store"),
      "sh",
      "-c",
      `printf '${text}' > /data/file`,
    );
    await run(release, "backup", "run");
    const ids = (await run(release, "backup", "ls", "-q", "data"))
      .split("\n")
      .filter((id) => !backups.has(id));
    assert.equal(ids.length, 1);
    backups.set(ids[0]!, text);
  }

  before("uses the previous release", async () => {
    const { lab } = fixture;
    await prepareSites(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    await createSite(lab, "shop", { hosts: HOST }, "--replicas", "2");
    const create = (name: string, volume: string, ...more: string[]) =>
      run(
        previous,
        "service",
        "create",
        "-d",
        "--name",
        name,
        "--constraint",
        "node.hostname==node3",
        "--mount",
        `src=${volume},dst=/data`,
        ...more,
      );
    await create("store", "data", "--init", "busybox", "sleep", "10000");
    const labels = ["creel.schedule=*/5 * * * * *", "creel.backup=false"].flatMap((it) => ["--label", it]);
    await create(
      "tick",
      "ticks",
      "--mode",
      "replicated-job",
      ...labels,
      "busybox",
      "sh",
      "-c",
      "echo >> /data/file",
    );
    const { path, passwordFile } = new FolderRepository(lab);
    await run(previous, "backup", "init", path, "--password-file", passwordFile);
    await run(
      previous,
      "backup",
      "update",
      "--schedule",
      "off",
      "--verify-schedule",
      "off",
      "--keep-last",
      "9",
    );
    await until("the job has run", async () => (await recordRuns()).length > 0, WAIT_MS);
    await backUp(previous, "before the upgrade");
  });

  before("upgrades node by node, with a backup and a run of the job after each", async () => {
    const { lab } = fixture;
    const ca = await siteAuthority(lab);
    await everywhere(lab, `https://${HOST}/`, 200, { ca });
    const addresses = lab.nodes.map(({ address }) => address);
    const sockets = await Promise.all(addresses.map((address) => openWebSocket(address, HOST, ca)));
    visitors = new Visitors(addresses, HOST, ca, 40);
    const recorder = setInterval(() => recordRuns().catch(() => {}), 2_000);
    try {
      for (const node of ORDER) {
        visitors.during = `the upgrade of ${node}`;
        await install(lab, node, root, "creeld");
        const { length } = await until("a leader answers", recordRuns, WAIT_MS);
        await until("the job runs again", async () => (await recordRuns()).length > length, WAIT_MS);
        await backUp(root, `after ${node}`);
      }
      await Promise.all(sockets.map((socket) => socket.echo()));
      visitors.during = "an update";
      await run(root, "service", "update", "-q", "--force", "shop");
      await run(root, "job", "pause", "tick");
    } finally {
      clearInterval(recorder);
      for (const socket of sockets) socket.close();
      await visitors.stop();
    }
  });

  it("answer every request", () => {
    note(`${visitors.total} requests`);
    assert.deepEqual(visitors.failures, []);
  });

  it("run each time of a schedule at most once, and none fails", async () => {
    const hasEnded = async () => (await recordRuns()) && [...runs.values()].every(({ EndedAt }) => EndedAt);
    await until("the last run has ended", hasEnded, WAIT_MS);
    const started = [...runs.values()].filter(({ Iteration }) => Iteration > 0);
    note(`${started.length} runs, ${runs.size - started.length} skipped`);
    assert.deepEqual(
      started.filter(({ Result }) => Result !== "succeeded"),
      [],
    );
    assert.equal(fileOf("ticks").length, started.length);
  });

  it("restore each backup, whichever releases have made it", async () => {
    for (const [id, text] of backups) {
      await run(root, "backup", "restore", "data", "--snapshot", id, "--to", `copy-${id}`);
      assert.equal(fileOf(`copy-${id}`), text);
    }
    assert.match(await creel(fixture.lab).ok("status"), /All is well/);
  });
});
