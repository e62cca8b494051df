import { execFile, execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { buildImage } from "../../tools/src/image.ts";
import type { Lab } from "../../tools/src/lab/lab.ts";
import type { Bench } from "./bench.ts";
import { poll, runningTask } from "./cluster.ts";
import { folder, startCreel } from "./creel.ts";
import { type Measure, measure } from "./measure.ts";
import { find } from "./peers.ts";
import { interleave } from "./rounds.ts";

const FILES = 200;
const FILE_BYTES = 10_000_000;
/** The service writes two of the files anew, five times a second a part of each. */
const SCRIPT = `trap 'exit 0' TERM
while :; do
  for file in 0 1; do dd if=/dev/urandom of=/data/$file bs=100k count=1 seek=$((RANDOM % 97)) conv=notrunc 2>&-; done
  sleep 0.2 & wait
done`;

interface Operation {
  ID: string;
  State: string;
  Message: string;
  StoppedMs: number;
  EndedAt?: string;
}

const dataOn = (lab: Lab, node: string) => join(lab.dir, node, "data/volumes/data/_data");

async function startService(lab: Lab): Promise<void> {
  const rest = lab.rest("node1");
  const busybox = { path: "bin/busybox", content: readFileSync(find("busybox")!), mode: 0o755 };
  const links = ["sh", "dd", "sleep", "true"].map((name) => ({ path: `bin/${name}`, link: "busybox" }));
  await rest.call("POST", "/images/load", await buildImage({ tag: "writer:1", files: [busybox, ...links] }));
  await rest.post("/volumes/create", { Name: "data" });
  for (let i = 0; i < FILES; i++)
    writeFileSync(join(dataOn(lab, "node1"), String(i)), randomBytes(FILE_BYTES));
  await poll("the volume", async () => (await rest.get<unknown[]>("/creel/volumes"))[0]);
  const ContainerSpec = {
    Image: "writer:1",
    Command: ["/bin/sh", "-c", SCRIPT],
    Mounts: [{ Type: "volume", Source: "data", Target: "/data" }],
    Healthcheck: { Test: ["CMD", "/bin/true"], Interval: 1e8 },
  };
  await rest.post("/services/create?resolveImage=always", {
    Name: "writer",
    TaskTemplate: { ContainerSpec },
  });
  await runningTask(rest, "writer");
}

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

async function seconds(work: () => Promise<unknown>): Promise<number> {
  execFileSync("sync");
  const started = performance.now();
  await work();
  return (performance.now() - started) / 1000;
}

/** The move of a volume that is in use, beside a plain copy of it. */
export const move: Bench = {
  peers: [],
  needs: ["rsync", "sshd", "busybox"],
  rounds: 3,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const dir = folder(cleanup);
    const lab = await startCreel(join(dir, "c"), 2, 1, cleanup);
    const rest = lab.rest("node1");
    await startService(lab);
    const shell = startSshd(lab, dir);
    log(`${rounds} times ${(FILES * FILE_BYTES) / 1e9} GB between two hosts`);
    let [home, away] = ["node1", "node2"];
    const stopped: number[] = [];
    const times = await interleave(rounds, {
      creel: () =>
        seconds(async () => {
          const { Operations } = await rest.post<{ Operations: Operation[] }>("/creel/volumes/data/move", {
            Node: away,
          });
          const ended = await poll("the move", async () => {
            const operation = await rest.get<Operation>(`/creel/operations/${Operations[0]!.ID}`);
            return operation.EndedAt ? operation : undefined;
          });
          if (ended.State !== "succeeded") throw new Error(ended.Message);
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
