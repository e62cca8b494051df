// What the tests of clusters on virtual machines have in common.
import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { requestWhoami } from "../../tools/src/demo/requests.ts";
import { whoamiImage } from "../../tools/src/image.ts";
import type { VmCluster } from "../../tools/src/vm/machines.ts";
import { busyboxImage } from "../src/images/images.ts";
import { eventually, until } from "../src/wait.ts";

/** Enough for emulated machines. */
const WAIT_MS = 420_000;
const POLL_MS = 2_000;

/** The fields of a response of whoami. */
type Answer = Record<string, string>;

export const untilSlowly = <T>(what: string, check: () => Promise<T | false>): Promise<T> =>
  until(what, check, WAIT_MS, POLL_MS);

/** The images whoami and busybox, and a container `kept` on each machine. Tests create the service `web` on port 8080. */
export class VmWorkload {
  readonly #cluster: VmCluster;
  readonly #names: string[];

  private constructor(cluster: VmCluster) {
    this.#cluster = cluster;
    this.#names = cluster.machines.map(({ name }) => name);
  }

  static async start(cluster: VmCluster): Promise<VmWorkload> {
    const workload = new VmWorkload(cluster);
    const file = join(cluster.dir, "image.tar");
    try {
      for (const image of [await whoamiImage(), await busyboxImage()]) {
        writeFileSync(file, image);
        await Promise.all(workload.#names.map((name) => workload.run(`load -i ${file}`, name)));
      }
    } finally {
      rmSync(file, { force: true });
    }
    const kept = "run -d --init --name kept --restart always -v data:/data busybox sh -c".split(" ");
    for (const name of workload.#names)
      await cluster.docker(name, ...kept, "echo start >> /data/starts; busybox sync; exec sleep 10000");
    return workload;
  }

  /** Runs docker with the words of `line`. */
  run(line: string, name = "vm1"): Promise<string> {
    return this.#cluster.docker(name, ...line.split(" "));
  }

  ask(name: string): Promise<Answer> {
    return requestWhoami(this.#cluster.machine(name).address, 8080, 30_000);
  }

  /** Waits until this many replicas run, and each answers through each of these machines. Returns one response per replica. */
  serving(replicas: number, names: string[] = this.#names): Promise<Answer[]> {
    const check = async (): Promise<Answer[]> => {
      assert.equal(
        await this.run("service ls -f name=web --format {{.Replicas}}"),
        `${replicas}/${replicas}`,
      );
      const answers = new Map<string, Answer>();
      for (const name of names) {
        answers.clear();
        for (let n = 0; n < 10 * replicas; n++) {
          const answer = await this.ask(name);
          answers.set(answer.hostname ?? "", answer);
        }
        assert.equal(answers.size, replicas, `through ${name}`);
      }
      return [...answers.values()];
    };
    return eventually(`${replicas} replicas answer`, check, WAIT_MS, POLL_MS);
  }

  /** The number of times that `kept` has started, which it counts in its volume. */
  async starts(name: string): Promise<number> {
    const lines = await untilSlowly(`kept on ${name}`, () => this.run("exec kept cat /data/starts", name));
    return lines.split("\n").length;
  }
}
