import { randomBytes } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Bench } from "./bench.ts";
import { folder, startCreel } from "./creel.ts";
import { type Measure, measure } from "./measure.ts";
import { interleave } from "./rounds.ts";
import { plainRsync } from "./rsync.ts";
import { dataOn, operationEnded, seconds, startOnVolume } from "./volume.ts";

const FILES = 200;
const FILE_BYTES = 10_000_000;
/** The service writes two of the files anew, five times a second a part of each. */
const SCRIPT = `trap 'exit 0' TERM
while :; do
  for file in 0 1; do dd if=/dev/urandom of=/data/$file bs=100k count=1 seek=$((RANDOM % 97)) conv=notrunc 2>&-; done
  sleep 0.2 & wait
done`;

/** The move of a volume that is in use, beside a plain copy of it. */
export const move: Bench = {
  peers: [],
  needs: ["rsync", "sshd", "busybox"],
  rounds: 3,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const dir = folder(cleanup);
    const lab = await startCreel(join(dir, "c"), 2, 1, cleanup);
    await startOnVolume(lab, SCRIPT, () => {
      for (let i = 0; i < FILES; i++)
        writeFileSync(join(dataOn(lab, "node1"), String(i)), randomBytes(FILE_BYTES));
    });
    const rsync = plainRsync(lab, dir);
    log(`${rounds} times ${(FILES * FILE_BYTES) / 1e9} GB between two hosts`);
    let [home, away] = ["node1", "node2"];
    const stopped: number[] = [];
    const times = await interleave(rounds, {
      creel: () =>
        seconds(async () => {
          const ended = await operationEnded(lab, "/creel/volumes/data/move", { Node: away });
          stopped.push(ended.StoppedMs / 1000);
          [home, away] = [away, home];
        }),
      rsync: async () => {
        const copy = join(dir, "copy");
        const took = await rsync(home, away, copy);
        rmSync(copy, { recursive: true });
        return took;
      },
    });
    const peer = { name: "rsync -aHAX", samples: times.rsync };
    return [
      measure({ name: "move of 2 GB", unit: "s", better: "less" }, times.creel, peer, {
        of: "ratio",
        atMost: 1.3,
      }),
      measure({ name: "the service stands still", unit: "s", better: "less" }, stopped, peer, {
        of: "ratio",
        atMost: 0.2,
      }),
    ];
  },
};
