import { execFileSync, spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Rest } from "../../../tools/src/rest.ts";
import { root } from "../../../tools/src/root.ts";
import type { Cleanup } from "../cleanup.ts";
import type { Dockerd } from "../dockerd.ts";
import { type Measure, measure, percentile } from "../measure.ts";
import { interleave, type Side } from "../rounds.ts";

/** Starting many at once takes dockerd seconds, so that there is one such sample in this many rounds. */
const ROUNDS_PER_BURST = 10;

/**
 * Creates and starts `count` containers at once. Returns their ids, and the start by the monotonic clock in
 * nanoseconds.
 */
type Starter = (count: number) => Promise<{ begun: bigint; ids: string[] }>;

/** Starts containers by the REST API. */
function byRest(rest: Rest, image: string): Starter {
  return async (count) => {
    const ids: string[] = [];
    const begun = process.hrtime.bigint();
    const start = async () => {
      const { Id } = await rest.post<{ Id: string }>("/containers/create", { Image: image, Cmd: ["now"] });
      ids.push(Id);
      await rest.post(`/containers/${Id}/start`);
    };
    // Wait for all, even if one fails, so that created containers can be removed.
    const started = await Promise.allSettled(Array.from({ length: count }, start));
    const failed = started.find((each) => each.status === "rejected");
    if (failed) {
      await remove(rest, ids);
      throw failed.reason;
    }
    return { begun, ids };
  };
}

/** Starts containers by creel-engine's socket, as creeld does, to measure the engine alone. */
export function bySocket(socket: string, image: string, cleanup: Cleanup): Starter {
  // Selecting the package with -p would change the features of its dependencies, and compile them all again.
  const build = ["build", "--release", "--locked", "--quiet", "--example", "start"];
  const env = { ...process.env };
  delete env.CARGO_TARGET_DIR;
  execFileSync("cargo", build, { cwd: root, env, stdio: "inherit" });
  const child = spawn(join(root, "target/release/examples/start"), [socket, image, "now"], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  cleanup.add("the engine's client", () => child.kill());
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return async (count) => {
    child.stdin.write(`${count}\n`);
    const { value, done } = await lines.next();
    if (done) throw new Error("the engine's client has ended");
    const [begun, ...ids] = (value as string).split(" ");
    return { begun: BigInt(begun), ids };
  };
}

async function remove(rest: Rest, ids: string[]): Promise<void> {
  await Promise.all(ids.map((id) => rest.delete(`/containers/${id}?force=1`)));
}

/** The time of a container's first instruction, by the monotonic clock in nanoseconds. */
async function executed(rest: Rest, id: string): Promise<bigint> {
  await rest.post(`/containers/${id}/wait`);
  const log = await rest.get<string>(`/containers/${id}/logs?stdout=1`);
  const clock = /\d{6,}/.exec(String(log))?.[0];
  if (clock === undefined) throw new Error(`the container printed no clock: ${JSON.stringify(log)}`);
  return BigInt(clock);
}

/** Milliseconds until the last of `count` containers has executed its first instruction. */
function toFirstInstruction(start: Starter, rest: Rest, count = 1): Side {
  return async () => {
    const { begun, ids } = await start(count);
    try {
      const clocks = await Promise.all(ids.map((id) => executed(rest, id)));
      return Math.max(...clocks.map((clock) => Number(clock - begun) / 1e6));
    } finally {
      await remove(rest, ids);
    }
  };
}

/** What is measured: Creel's engine by its own socket and by REST, and dockerd. */
export interface Engines {
  engine: Starter;
  own: Rest;
  dockerd: Dockerd;
}

/** The time to create and start containers: one after another, and many at once. */
export async function engineMeasures(
  { engine, own, dockerd }: Engines,
  image: string,
  rounds: number,
): Promise<Measure[]> {
  const ours = (count?: number) => ({
    engine: toFirstInstruction(engine, own, count),
    rest: toFirstInstruction(byRest(own, image), own, count),
  });
  const all = (count?: number) => ({
    ...ours(count),
    dockerd: toFirstInstruction(byRest(dockerd.rest, image), dockerd.rest, count),
  });
  const single = await interleave(rounds, all(), 2);
  const bursts = Math.max(1, Math.round(rounds / ROUNDS_PER_BURST));
  const fifty = await interleave(bursts, all(50));
  const twoHundred = await interleave(bursts, ours(200));
  const ms = { unit: "ms", better: "less" } as const;
  const p99 = (values: number[]) => percentile(values, 99);
  const engineRow = (more: string, samples: number[], at?: typeof p99) =>
    measure({ name: `engine: create + start${more}`, ...ms }, samples, undefined, undefined, at);
  const restRow = (more: string, samples: { rest: number[]; dockerd?: number[] }, at?: typeof p99) => {
    const peer = samples.dockerd && { name: dockerd.name, samples: samples.dockerd };
    return measure({ name: `by REST: create + start${more}`, ...ms }, samples.rest, peer, undefined, at);
  };
  return [
    engineRow("", single.engine),
    engineRow(", p99", single.engine, p99),
    engineRow(", 50 at once", fifty.engine),
    engineRow(", 200 at once", twoHundred.engine),
    restRow("", single),
    restRow(", p99", single, p99),
    restRow(", 50 at once", fifty),
    restRow(", 200 at once", twoHundred),
  ];
}
