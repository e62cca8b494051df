// PostgreSQL with a stream of its log: what that costs, and how fast a lost node's database serves again.
import { execFile } from "node:child_process";
import { chmodSync, chownSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { Shop } from "../../e2e/src/database/continuous.ts";
import { installedPostgres, officialImage } from "../../e2e/src/database/official-image.ts";
import { nodeState } from "../../e2e/src/faults/faults.ts";
import { loadEverywhere } from "../../e2e/src/images/images.ts";
import { until } from "../../e2e/src/wait.ts";
import type { Run } from "./bench.ts";
import { folder, startCreel } from "./creel.ts";
import { type Measure, measure } from "./measure.ts";
import { interleave } from "./rounds.ts";
import { operationEnded, seconds } from "./volume.ts";

/** `CREEL_BENCH_MEGABYTES=30` makes a short run. */
const MEGABYTES = Number(process.env.CREEL_BENCH_MEGABYTES ?? 1_000);
const MEGABYTES_PER_SCALE = 15;
/** Long enough to include an upload of the log. */
const PGBENCH_SECONDS = MEGABYTES < 100 ? 5 : 30;
const LABEL = "creel.backup.continuous";
const WAIT_MS = 600_000;
const run = promisify(execFile);

/** On three nodes of this machine, so the receiver takes its processor time from the database. */
export async function continuousBackup({ cleanup, rounds, log }: Run): Promise<Measure[]> {
  const dir = folder(cleanup);
  const lab = await startCreel(join(dir, "c"), 3, 1, cleanup);
  const [shop, repository] = [new Shop(lab), join(dir, "repository")];
  await loadEverywhere(lab, [await officialImage()]);
  const never = { Schedule: "off", VerifySchedule: "off" };
  await lab
    .rest("node1")
    .post("/creel/backups/init", { Repository: repository, Password: "bench", ...never });
  await shop.up({ labels: {}, deploy: { placement: { constraints: ["node.hostname != node1"] } } });
  log(`filling a database of ${MEGABYTES} MB`);
  await shop.run("pgbench", "-i", "-q", "-s", `${Math.ceil(MEGABYTES / MEGABYTES_PER_SCALE)}`);

  const stream = async (isOn: boolean) => {
    const change = isOn ? ["--label-add", `${LABEL}=postgres`] : ["--label-rm", LABEL];
    const hasSlot = async () => (await shop.sql("select count(*) from pg_replication_slots")) !== "0";
    if (isOn !== (await hasSlot())) await shop.creel("service", "update", "-d", ...change, "shop_db");
    await (isOn ? shop.streams() : until("no stream", async () => !(await hasSlot()), WAIT_MS));
  };
  const pgbench = (isOn: boolean) => async () => {
    await stream(isOn);
    await shop.sql("checkpoint");
    const output = await shop.run("pgbench", "-n", "-c", "4", "-T", `${PGBENCH_SECONDS}`);
    return Number(/tps = ([\d.]+)/.exec(output)?.[1]);
  };
  const rates = await interleave(rounds, { streamed: pgbench(true), plain: pgbench(false) });

  const times = { creel: [] as number[], plain: [] as number[] };
  for (let round = 0; round < rounds; round++) {
    await pgbench(true)();
    const { Node } = await shop.streams();
    await lab.kill(Node);
    await nodeState(lab, "node1", Node, "down");
    const restore = async () => {
      await operationEnded(lab, "/creel/backups/restore", { Volume: "shop_data" });
      await until("the database serves", () => shop.sql("select 1"), WAIT_MS);
    };
    times.creel.push(await seconds(restore));
    // its next base backup must not run beside the other side
    await shop.streams();
    times.plain.push(await restorePlainly(repository, join(dir, "plain")));
    await lab.restart(Node);
    await nodeState(lab, "node1", Node, "ready");
  }
  return [
    measure(
      { name: "pgbench with the stream", unit: "tps", better: "more" },
      rates.streamed,
      { name: "without", samples: rates.plain },
      { of: "ratio", atLeast: 0.9 },
    ),
    measure(
      { name: `a lost database of ${MEGABYTES} MB serves again`, unit: "s", better: "less" },
      times.creel,
      { name: "restic and PostgreSQL", samples: times.plain },
      { of: "ratio", atMost: 1.5 },
    ),
  ];
}

/** The seconds for the base backup before the last one and its log, by restic and PostgreSQL alone. */
async function restorePlainly(repository: string, dir: string): Promise<number> {
  const env = {
    ...process.env,
    RESTIC_PASSWORD: "bench",
    RESTIC_REPOSITORY: repository,
    RESTIC_CACHE_DIR: `${dir}.cache`,
  };
  const restic = async (...args: string[]) => (await run("restic", args, { env })).stdout;
  const snapshots = async (tag: string, ...more: string[]): Promise<{ id: string; tags: string[] }[]> =>
    JSON.parse(await restic("snapshots", "--json", "--tag", tag, ...more));
  const base = (await snapshots("method=base")).at(-2);
  const pieces = await snapshots(
    `creel-log,${base?.tags.find((tag) => tag.startsWith("chain="))}`,
    "--latest",
    "1",
  );
  const [data, log] = [join(dir, "_data"), join(dir, "log")];
  const id = async (flag: string) => Number((await run("id", [flag, "nobody"])).stdout);
  const owner = { uid: await id("-u"), gid: await id("-g") };
  const program = (name: string, ...args: string[]) =>
    run(join(installedPostgres().bin, name), args, { ...owner, cwd: "/" });
  chmodSync(join(dir, ".."), 0o755);
  mkdirSync(dir);
  chownSync(dir, owner.uid, owner.gid);
  const options = `-c listen_addresses= -k ${dir} -c hot_standby=off -c restore_command='cp ${log}/%f %p'`;
  try {
    return await seconds(async () => {
      await restic("restore", base?.id ?? "", "--target", dir);
      for (const { id } of pieces) await restic("restore", id, "--target", log);
      await run("chown", ["-R", `${owner.uid}`, dir]);
      writeFileSync(join(data, "recovery.signal"), "");
      await program("pg_ctl", "-D", data, "-l", join(dir, "output"), "-o", options, "-t", "600", "start");
      await until("plain PostgreSQL serves", () => program("pg_isready", "-h", dir), WAIT_MS);
    });
  } finally {
    // fails if it has not started
    await program("pg_ctl", "-D", data, "-m", "immediate", "stop").catch(() => {});
    rmSync(dir, { recursive: true, force: true });
  }
}
