import { randomBytes } from "node:crypto";
import { appendFileSync, closeSync, openSync, rmSync, writeSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { creel } from "../../e2e/src/cli.ts";
import type { Lab } from "../../tools/src/lab/lab.ts";
import type { Bench } from "./bench.ts";
import { folder, startCreel } from "./creel.ts";
import { type Measure, measure } from "./measure.ts";
import { plainRsync } from "./rsync.ts";
import { dataOn, seconds, startOnVolume } from "./volume.ts";

const BYTES = 2e9;
const CHUNK = 1e6;
const MIN_INTERVAL_S = 10;
const MAX_REFRESH_MS = 1_800_000;
/** Keeps one file changing, so that each pause has to copy it. */
const SCRIPT = `trap 'exit 0' TERM
while :; do dd if=/dev/urandom of=/data/0 bs=16k count=1 seek=$((RANDOM % 50)) conv=notrunc 2>&-; sleep 0.2 & wait; done`;

/** Uploads are many files, of which a few change. In a database's large file, a few pages change. */
const SHAPES: Record<string, number> = { "2,000 files": 2_000, "one file": 1 };

function changeOnePercent(dir: string, files: number): void {
  for (let at = 0; at < BYTES; at += 100 * CHUNK) {
    const size = BYTES / files;
    const fd = openSync(join(dir, String(Math.floor(at / size))), "r+");
    writeSync(fd, randomBytes(CHUNK), 0, CHUNK, at % size);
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
        );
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

/** The refresh of a standby copy, beside plain rsync. */
export const standby: Bench = {
  peers: [],
  needs: ["rsync", "sshd", "busybox"],
  rounds: 3,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const measures: Measure[] = [];
    for (const [shape, files] of Object.entries(SHAPES)) {
      if (!shape.includes(process.env.CREEL_BENCH_PART ?? "")) continue;
      const dir = folder(cleanup);
      const lab = await startCreel(join(dir, "c"), 2, 1, cleanup);
      const data = dataOn(lab, "node1");
      await startOnVolume(lab, SCRIPT, () => {
        for (let i = 0; i < BYTES / CHUNK; i++)
          appendFileSync(join(data, String(i % files)), randomBytes(CHUNK));
      });
      log(`2 GB in ${shape}`);
      const [rsync, refreshes, copy] = [plainRsync(lab, dir), new Refreshes(lab), join(dir, "copy")];
      await rsync("node1", "node2", copy);
      await refreshes.run();
      const [ours, theirs]: [{ took: number; paused: number }[], number[]] = [[], []];
      for (let round = 0; round < rounds; round++) {
        changeOnePercent(data, files);
        theirs.push(await rsync("node1", "node2", copy));
        ours.push(await refreshes.run());
      }
      await lab.down();
      rmSync(copy, { recursive: true });
      const what = { unit: "s", better: "less" } as const;
      measures.push(
        measure(
          { ...what, name: `refresh of 2 GB in ${shape}` },
          ours.map(({ took }) => took),
          { name: "rsync -aHAX", samples: theirs },
          { of: "ratio", atMost: 1.3 },
        ),
        measure(
          { ...what, name: `pause, ${shape}` },
          ours.map(({ paused }) => paused),
          undefined,
          { of: "value", atMost: 1 },
        ),
      );
    }
    return measures;
  },
};
