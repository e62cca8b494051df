import { execFile, execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { mountDisk } from "../../tools/src/lab/disk.ts";
import type { Bench, Run } from "./bench.ts";
import { continuousBackup } from "./continuous-backup.ts";
import { folder, startCreel } from "./creel.ts";
import { type Measure, measure } from "./measure.ts";
import { interleave } from "./rounds.ts";
import { dataOn, operationEnded, seconds, startOnVolume } from "./volume.ts";

/** `CREEL_BENCH_FILES=20000` makes a short run. */
const FILES = Number(process.env.CREEL_BENCH_FILES ?? 1_000_000);
/** `CREEL_BENCH_DISK=btrfs` or `ext4` puts the node on a new file system, in a file. */
const DISK = (["btrfs", "ext4"] as const).find((kind) => kind === process.env.CREEL_BENCH_DISK);
const FILE_BYTES = 5_000;
const PER_FOLDER = 1_000;
/** So that files also change between the passes of a backup. */
const SCRIPT = `trap 'exit 0' TERM
while :; do
  dd if=/dev/urandom of=/data/0/$((RANDOM % ${PER_FOLDER})) bs=${FILE_BYTES} count=1 2>&-
  sleep 0.05 & wait
done`;

function writeFile(data: string, number: number): void {
  const folder = join(data, String(Math.floor(number / PER_FOLDER)));
  if (number % PER_FOLDER === 0) mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, String(number % PER_FOLDER)), randomBytes(FILE_BYTES));
}

/** The processor time of a process's children that have ended, from its file `stat`. */
function childrenSeconds(stat: string): number {
  const [user = 0, system = 0] = stat.slice(stat.lastIndexOf(")")).split(" ").slice(14, 16).map(Number);
  return (user + system) / 100;
}

/** `CREEL_BENCH_PART=files` or `postgres` runs only that. */
const PARTS = Object.entries({ files: filesBackup, postgres: continuousBackup }).filter(
  ([name]) => name === (process.env.CREEL_BENCH_PART ?? name),
);

/** Backups of files, and the continuous backup of PostgreSQL. */
export const backup: Bench = {
  peers: [],
  needs: ["restic", "rsync", "busybox"],
  rounds: 3,
  async run(run): Promise<Measure[]> {
    const measures: Measure[][] = [];
    for (const [, part] of PARTS) measures.push(await part(run));
    return measures.flat();
  },
};

/** The backup of a volume in use of which 1 % has changed, beside plain restic on the same files. */
async function filesBackup({ cleanup, rounds, log }: Run): Promise<Measure[]> {
  const dir = folder(cleanup);
  const disk = join(dir, "d");
  mkdirSync(disk);
  if (DISK)
    cleanup.add(`disk ${disk}`, mountDisk(disk, { kind: DISK, megabytes: Math.ceil(2_000 + FILES / 30) }));
  const lab = await startCreel(join(disk, "c"), 1, 1, cleanup);
  const [rest, data] = [lab.rest("node1"), dataOn(lab, "node1")];
  log(`writing ${FILES} files, ${(FILES * FILE_BYTES) / 1e9} GB`);
  await startOnVolume(lab, SCRIPT, () => {
    for (let i = 0; i < FILES; i++) writeFile(data, i);
  });
  const never = { Schedule: "off", VerifySchedule: "off", MaxPauseMs: 600_000 };
  await rest.post("/creel/backups/init", { Repository: join(dir, "ours"), Password: "bench", ...never });
  const env = {
    ...process.env,
    RESTIC_PASSWORD: "bench",
    RESTIC_REPOSITORY: join(dir, "plain"),
    RESTIC_CACHE_DIR: join(dir, "cache"),
  };
  execFileSync("restic", ["init"], { env });
  const pauses: number[] = [];
  const ours = async () => {
    const { PausedMs = 0 } = await operationEnded(lab, "/creel/backups/run", { Volumes: ["data"] });
    pauses.push(PausedMs / 1000);
  };
  const plain = () => promisify(execFile)("restic", ["backup", "-q", data], { env });
  log("the first backups, which are not measured");
  await ours();
  await plain();
  // Each side sees each change once, whatever their order.
  const changed = { creel: 0, restic: 0 };
  const busy = { creel: [] as number[], restic: [] as number[] };
  const creeld = readFileSync(join(lab.dir, "node1/creeld.pid"), "utf8").trim();
  const stat = {
    creel: () => lab.exec("node1", ["cat", `/proc/${creeld}/stat`]).stdout,
    restic: () => readFileSync("/proc/self/stat", "utf8"),
  };
  const afterChange = (side: keyof typeof changed, work: () => Promise<unknown>) => async () => {
    const round = ++changed[side];
    if (round > Math.min(changed.creel, changed.restic))
      for (let i = round % 100; i < FILES; i += 100) writeFile(data, i);
    execFileSync("sync");
    const before = childrenSeconds(stat[side]());
    const took = await seconds(work);
    busy[side].push(childrenSeconds(stat[side]()) - before);
    return took;
  };
  const times = await interleave(rounds, {
    creel: afterChange("creel", ours),
    restic: afterChange("restic", plain),
  });
  // its writer would disturb what is measured next
  await rest.call("DELETE", "/services/writer");
  const peer = { name: "restic", samples: times.restic };
  return [
    measure({ name: `pause, ${FILES} files`, unit: "s", better: "less" }, pauses.slice(1), undefined, {
      of: "value",
      atMost: 1,
    }),
    measure({ name: "the whole backup", unit: "s", better: "less" }, times.creel, peer),
    measure({ name: "processor time of its programs", unit: "s", better: "less" }, busy.creel, {
      name: "restic",
      samples: busy.restic,
    }),
  ];
}
