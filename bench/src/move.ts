import { execFile, execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Lab } from "../../tools/src/lab/lab.ts";
import type { Bench } from "./bench.ts";
import { folder, startCreel } from "./creel.ts";
import { type Measure, measure } from "./measure.ts";
import { find } from "./peers.ts";
import { interleave } from "./rounds.ts";
import { dataOn, operationEnded, seconds, startOnVolume } from "./volume.ts";

const FILES = 200;
const FILE_BYTES = 10_000_000;
/** The service writes two of the files anew, five times a second a part of each. */
const SCRIPT = `trap 'exit 0' TERM
while :; do
  for file in 0 1; do dd if=/dev/urandom of=/data/$file bs=100k count=1 seek=$((RANDOM % 97)) conv=notrunc 2>&-; done
  sleep 0.2 & wait
done`;

/** Starts sshd on each host; returns the remote shell for rsync. */
function startSshd(lab: Lab, dir: string): string {
  const key = join(dir, "key");
  execFileSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", key]);
  mkdirSync("/run/sshd", { recursive: true });
  const options = [`AuthorizedKeysFile=${key}.pub`, "StrictModes=no", "PidFile=none"].flatMap((each) => [
    "-o",
    each,
  ]);
  for (const { name } of lab.nodes) lab.exec(name, [find("sshd")!, "-f", "/dev/null", "-h", key, ...options]);
  return `ssh -q -F /dev/null -i ${key} -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null`;
}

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
    const shell = startSshd(lab, dir);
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
        const script = `rsync -aHAX -e '${shell}' ${lab.node(home).address}:${dataOn(lab, home)}/ ${copy} && sync -f ${copy}`;
        const [program, ...args] = lab.command(away, ["sh", "-c", script]);
        const took = await seconds(() => promisify(execFile)(program!, args));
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
