import { execFile } from "node:child_process";
import { appendFileSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { buildImage } from "../../tools/src/image.ts";
import { root } from "../../tools/src/root.ts";
import type { Run } from "./bench.ts";
import { poll, tasksOf } from "./cluster.ts";
import { folder, startCreel } from "./creel.ts";
import { type Measure, measure, timeOf } from "./measure.ts";
import { find } from "./peers.ts";
import { interleave } from "./rounds.ts";

const MEGABYTES = Number(process.env.CREEL_BENCH_LOG_MB ?? 1000);
const TASKS = 20;
const SERVICE = "kept";
const IMAGE = "creel-bench-cat:latest";
/** One line in so many is an error. */
const RARE = 20_000;
const PATTERNS = { "a word": "refused", "a regular expression": "status=5[0-9]{2} .*(refused|timeout)" };

const run = promisify(execFile);

/** Writes a web server's log of so many bytes, and returns the number of its errors. */
function writeLog(path: string, bytes: number): number {
  let [written, lines, errors] = [0, 0, 0];
  const number = (below: number) => Math.floor(Math.random() * below);
  const line = () => {
    const isError = lines++ % RARE === 0;
    if (isError) errors++;
    const request = `GET /api/orders/${number(1e6)} from 10.0.${number(8)}.${number(256)}`;
    const result = isError ? "status=502 error=connection refused" : `status=200 bytes=${number(9000)}`;
    return `level=info request=${number(2 ** 48).toString(16)} ${request} ${result} duration=${number(900)}ms\n`;
  };
  while (written < bytes) {
    const text = Array.from({ length: 1000 }, line).join("");
    appendFileSync(path, text);
    written += text.length;
  }
  return errors;
}

/** Searches the kept logs of a removed service with `creel`, beside `zstdcat | grep` on the same text. */
export async function searchKeptLogs({ cleanup, rounds, log }: Run): Promise<Measure[]> {
  const dir = folder(cleanup);
  const text = join(dir, "log");
  const errors = TASKS * writeLog(text, (MEGABYTES * 1e6) / TASKS);
  await run("zstd", ["-q", text]);
  const lab = await startCreel(join(dir, "c"), 1, 1, cleanup, ["--kept-logs-size", `${MEGABYTES + 1}m`]);
  const rest = lab.rest("node1");
  const files = [{ path: "cat", content: readFileSync(find("busybox") ?? "busybox"), mode: 0o755 }];
  await rest.post("/images/load", await buildImage({ tag: IMAGE, files, entrypoint: ["/cat"] }));

  log(`${TASKS} tasks write ${MEGABYTES} MB, and are removed`);
  await rest.post("/services/create", {
    Name: SERVICE,
    TaskTemplate: {
      ContainerSpec: {
        Image: IMAGE,
        Args: ["/log"],
        Mounts: [{ Type: "bind", Source: text, Target: "/log" }],
      },
      LogDriver: { Name: "json-file", Options: { "max-size": "-1" } },
      RestartPolicy: { Condition: "none" },
    },
    Mode: { Replicated: { Replicas: TASKS } },
  });
  const isComplete = ({ Status }: { Status: { State: string } }) => Status.State === "complete";
  const hasAll = (found: unknown[]) => found.length === TASKS || undefined;
  await poll("all lines", async () => hasAll((await tasksOf(rest, SERVICE)).filter(isComplete)));
  await rest.delete(`/services/${SERVICE}`);
  const kept = () => readdirSync(join(lab.dir, "node1/data/kept-logs"));
  const isPacked = (name: string) => name.endsWith(".log");
  await poll("their compression", async () => (kept().every(isPacked) ? hasAll(kept()) : undefined));

  const search = (program: string, args: string[]) =>
    timeOf(async () => {
      const found = (await run(program, args, { maxBuffer: 1 << 30 })).stdout.split("\n").length - 1;
      if (found !== errors) throw new Error(`${program} has found ${found} of ${errors} lines`);
    });
  const host = `unix://${lab.socket("node1")}`;
  const archives = Array.from({ length: TASKS }, () => `${text}.zst`);
  const pipeline = 'pattern=$1; shift; zstdcat "$@" | LC_ALL=C grep -E "$pattern"';
  const measures: Measure[] = [];
  for (const [name, pattern] of Object.entries(PATTERNS)) {
    const { ours, theirs } = await interleave(rounds, {
      ours: () =>
        search(join(root, "bin/creel"), ["-H", host, "service", "logs", "--grep", pattern, SERVICE]),
      theirs: () => search("sh", ["-c", pipeline, "sh", pattern, ...archives]),
    });
    measures.push(
      measure(
        { name: `searching ${MEGABYTES} MB of kept logs for ${name}`, unit: "ms", better: "less" },
        ours,
        { name: "zstdcat | grep", samples: theirs },
        { of: "ratio", atMost: 2 },
      ),
    );
  }
  return measures;
}
