import { randomBytes } from "node:crypto";
import { appendFileSync, closeSync, globSync, openSync, rmSync, writeSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { append } from "@creel/shared";
import { creel } from "../../e2e/src/clients/cli.ts";
import type { Lab } from "../../tools/src/lab/lab.ts";
import type { FileSystem } from "../../tools/src/lab/node-disk.ts";
import type { Bench, Run } from "./bench.ts";
import { folder, startCreel } from "./creel.ts";
import { type Measure, measure } from "./measure.ts";
import { find } from "./peers.ts";
import { plainRsync } from "./rsync.ts";
import { dataOn, seconds, startOnVolume } from "./volume.ts";

const CHUNK = 1e6;
const MIN_INTERVAL_S = 10;
const MAX_REFRESH_MS = 1_800_000;
/** Keeps one file changing, so that each pause has to copy it. */
const SCRIPT = `trap 'exit 0' TERM
while :; do dd if=/dev/urandom of=/data/0 bs=16k count=1 seek=$((RANDOM % 50)) conv=notrunc 2>&-; sleep 0.2 & wait; done`;

interface Part {
  fileSystem: FileSystem;
  gigabytes: number;
  /** Uploads are many files, of which a few change. A database has one, of which a few pieces do. */
  files: number;
}

const PARTS: Record<string, Part> = {
  "ext4-2": { fileSystem: "ext4", gigabytes: 2, files: 1 },
  "xfs-2": { fileSystem: "xfs", gigabytes: 2, files: 1 },
  "btrfs-2": { fileSystem: "btrfs", gigabytes: 2, files: 1 },
  "xfs-10": { fileSystem: "xfs", gigabytes: 10, files: 1 },
  "btrfs-10": { fileSystem: "btrfs", gigabytes: 10, files: 1 },
  uploads: { fileSystem: "ext4", gigabytes: 2, files: 2_000 },
};

function changeOnePercent(dir: string, chunks: number, files: number): void {
  for (let i = 0; i < chunks; i += 100) {
    const fd = openSync(join(dir, String(i % files)), "r+");
    writeSync(fd, randomBytes(CHUNK), 0, CHUNK, Math.floor(i / files) * CHUNK);
    closeSync(fd);
  }
}

/** Starts single refreshes, by setting the interval to the time since the last one. */
class Refreshes {
  readonly #lab: Lab;
  #last = Date.now() - 3_600_000;

  constructor(lab: Lab) {
    this.#lab = lab;
  }

  /** In seconds. */
  async run(): Promise<{ took: number; paused: number }> {
    const rest = this.#lab.rest("node1");
    await delay(Math.max(0, this.#last + (MIN_INTERVAL_S + 2) * 1000 - Date.now()));
    const began = Date.now();
    const took = await seconds(async () => {
      await this.#setInterval(`${Math.floor((began - this.#last) / 1000) - 1}s`);
      this.#last = Date.now();
      const isDone = async (): Promise<boolean> =>
        (await rest.get<{ Standby?: { At: string } }[]>("/creel/volumes")).some(
          ({ Standby }) => Date.parse(Standby?.At ?? "") >= began - 1000,
        ) && globSync(join(this.#lab.dir, "node2/data/backups/standby/*/*.pending")).length === 0;
      await delay(200);
      await this.#setInterval("24h");
      while (!(await isDone())) {
        if (Date.now() > began + MAX_REFRESH_MS) throw new Error("the refresh has timed out");
        await delay(50);
      }
    });
    const period = [`--since=${began / 1000}`, `--until=${Date.now() / 1000}`];
    const events = await creel(this.#lab).ok(
      "events",
      ...period,
      "--filter=event=pause",
      "--filter=event=unpause",
      "--format={{.TimeNano}}",
    );
    const [from = NaN, to = NaN] = events.split("\n").map(Number);
    return { took, paused: (to - from) / 1e9 };
  }

  async #setInterval(interval: string): Promise<void> {
    const rest = this.#lab.rest("node1");
    const { Spec, Version } = await rest.get<{ Spec: object; Version: { Index: number } }>(
      "/services/writer",
    );
    await rest.post(`/services/writer/update?version=${Version.Index}`, {
      ...Spec,
      Labels: { "creel.standby": interval },
    });
  }
}

type Samples = Record<"took" | "paused" | "rsync" | "source" | "standby", number[]>;

async function sample(
  { fileSystem, files }: Part,
  chunks: number,
  { cleanup, rounds }: Run,
): Promise<Samples> {
  const dir = folder(cleanup);
  const lab = await startCreel(join(dir, "c"), 2, 1, cleanup, [], {
    fileSystem,
    diskMegabytes: 4 * chunks + 2_000,
  });
  const data = dataOn(lab, "node1");
  await startOnVolume(lab, SCRIPT, () => {
    for (let i = 0; i < chunks; i++) appendFileSync(join(data, String(i % files)), randomBytes(CHUNK));
  });
  const [source, standby, refreshes] = [lab.disk("node1"), lab.disk("node2"), new Refreshes(lab)];
  const rsync = fileSystem === "ext4" && find("sshd") ? plainRsync(lab, dir) : undefined;
  const copy = join(standby.mountPoint, "plain-copy");
  await rsync?.("node1", "node2", copy);
  await refreshes.run();
  const samples: Samples = { took: [], paused: [], rsync: [], source: [], standby: [] };
  const changedBytes = Math.ceil(chunks / 100) * CHUNK;
  for (let round = 0; round < rounds; round++) {
    changeOnePercent(data, chunks, files);
    if (rsync) samples.rsync.push(await rsync("node1", "node2", copy));
    const before = { source: source.bytesWritten(), standby: standby.bytesWritten() };
    const { took, paused } = await refreshes.run();
    samples.took.push(took);
    samples.paused.push(paused);
    samples.source.push((source.bytesWritten() - before.source) / changedBytes);
    samples.standby.push((standby.bytesWritten() - before.standby) / changedBytes);
  }
  await lab.down();
  rmSync(dir, { recursive: true });
  return samples;
}

function measuresOf(title: string, { fileSystem, files }: Part, samples: Samples): Measure[] {
  const named = (what: string, unit: string) =>
    ({ name: `${title}: ${what}`, unit, better: "less" }) as const;
  const atMost = (limit: number) => ({ of: "value", atMost: limit }) as const;
  const peer = samples.rsync.length > 0 ? { name: "rsync -aHAX", samples: samples.rsync } : undefined;
  // on ext4, a pause has to read a changing file in full
  const pauseGoal = files > 1 ? atMost(1) : fileSystem === "ext4" ? undefined : atMost(0.2);
  return [
    measure(named("written on the source", "× changes"), samples.source),
    measure(named("written on the standby", "× changes"), samples.standby),
    measure(named("pause", "s"), samples.paused, undefined, pauseGoal),
    measure(named("refresh", "s"), samples.took, peer),
  ];
}

/** What the refresh of a standby copy writes, and for how long it pauses. */
export const standby: Bench = {
  peers: ["sshd"],
  needs: ["rsync", "busybox", "mkfs.xfs", "mkfs.btrfs"],
  rounds: 3,
  async run(run): Promise<Measure[]> {
    const measures: Measure[] = [];
    for (const [name, part] of Object.entries(PARTS)) {
      if (!name.includes(process.env.CREEL_BENCH_PART ?? "")) continue;
      const gigabytes = Number(process.env.CREEL_BENCH_GB ?? part.gigabytes);
      const title = `${gigabytes} GB in ${part.files > 1 ? "many files" : "one file"} on ${part.fileSystem}`;
      run.log(title);
      append(
        measures,
        measuresOf(title, part, await sample(part, Math.round((gigabytes * 1e9) / CHUNK), run)),
      );
    }
    return measures;
  },
};
