// Scans the source of a volume copy before each pass.
import { Offered } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { StepContext } from "./environment.ts";
import { changedAfter, FILE_TIME_LAG_MS, flush, hasSeenAll, runProgram } from "./programs.ts";

/** Returns the total size for the first pass, and the list of changed files for later ones. */
export async function changesOf(
  context: StepContext,
  path: string,
  { changedSince, last }: { changedSince: number; last: boolean },
): Promise<Offered> {
  const changes = Offered.fromPartial({ at: context.clock.now() });
  if (!last) await flush(context, path);
  if (changedSince === 0) return { ...changes, bytes: await diskUsage(context, path) };
  const since = changedAfter(changedSince - FILE_TIME_LAG_MS);
  const find = ["find", ".", "-ignore_readdir_race", "-type", "f", ...since, "-print0"];
  const scan = await runProgram(context, find, { cwd: path });
  return scan.output && hasSeenAll(scan)
    ? { ...changes, changed: scan.output }
    : { ...changes, allChanged: true };
}

/** In bytes. du fails if a file vanishes, and still prints the sum. */
export async function diskUsage(context: StepContext, path: string): Promise<number> {
  return Number.parseInt(String((await runProgram(context, ["du", "-sB1", path])).output), 10) || 0;
}
