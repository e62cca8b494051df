import { spawn } from "node:child_process";
import { type Count, countTests } from "../results.ts";
import { root } from "../root.ts";
import type { Stage } from "./stage.ts";

/** What a stage printed, and how many of its tests passed. A stage without tests counts as one. */
export interface StageResult extends Count {
  stage: Stage;
  output: string;
  seconds: number;
}

/** Runs a stage once, streaming its output to `onOutput`. */
export function runStage(stage: Stage, onOutput?: (text: string) => void): Promise<StageResult> {
  return new Promise((resolve) => {
    const start = performance.now();
    const [program = "", ...args] = [...stage.command, ...(stage.files ?? [])];
    const child = spawn(program, args, { cwd: root, stdio: ["ignore", "pipe", "pipe"] });
    let output = "";
    const append = (text: string): void => {
      output += text;
      onOutput?.(text);
    };
    child.stdout.setEncoding("utf8").on("data", append);
    child.stderr.setEncoding("utf8").on("data", append);
    child.on("error", (error) => append(`${error.message}\n`));
    child.on("close", (code, signal) => {
      if (signal) append(`\nkilled by ${signal}\n`);
      const count = countTests(output) ?? { passed: code === 0 && !stage.files ? 1 : 0, failed: 0 };
      const isIncomplete = stage.files !== undefined && !/^ *\d+ passing/m.test(output);
      if (isIncomplete) append("\nmocha exited before its summary\n");
      if ((code !== 0 || isIncomplete) && count.failed === 0) count.failed = 1;
      resolve({ ...count, stage, output, seconds: Math.round((performance.now() - start) / 1000) });
    });
  });
}

/** Calls `run` for each stage in order, for at most `width` at a time. */
export async function schedule(
  stages: Stage[],
  width: number,
  run: (stage: Stage) => Promise<void>,
): Promise<void> {
  const together = stages.filter(({ alone }) => !alone);
  const queues = Map.groupBy(together, (stage) => stage.queue ?? stage).values();
  const work = async (): Promise<void> => {
    for (const queue of queues) for (const stage of queue) await run(stage);
  };
  await Promise.all(Array.from({ length: width }, work));
  for (const stage of stages.filter(({ alone }) => alone)) await run(stage);
}

/** Splits the stages before and after each one that runs alone. Scheduled batch by batch, such a stage keeps its place. */
export function batchesOf(stages: Stage[]): Stage[][] {
  const batches: Stage[][] = [];
  for (const stage of stages) {
    const last = batches.at(-1);
    if (last && !stage.alone && !last[0]?.alone) last.push(stage);
    else batches.push([stage]);
  }
  return batches;
}
