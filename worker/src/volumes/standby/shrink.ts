// Detects a source that has lost most of its data, so that the previous generation is kept.
import type { Offered } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { hasShrunk } from "@creel/shared/shrink";
import { permanentError, type StepContext } from "../environment.ts";
import { lastLines, runProgram } from "../programs.ts";

/** The bytes of one source in the last generation and in the new one. */
export interface SourceChange extends Pick<Offered, "startedEmpty"> {
  before: number;
  after: number;
}

/** The index of a source that has lost its data, or -1. */
export function findShrunk(sources: SourceChange[]): number {
  const sizes = sources.map(({ before }) => before);
  return sources.findIndex(({ before, after, startedEmpty }) =>
    hasShrunk(before, startedEmpty ? 0 : after, sizes),
  );
}

/** The total size of the regular files below a path. */
export async function bytesIn(context: StepContext, path: string): Promise<number> {
  let total = 0;
  let partial = "";
  const onOutput = (text: string): void => {
    const lines = (partial + text).split("\n");
    partial = lines.pop() ?? "";
    for (const line of lines) total += Number(line);
  };
  const { code, errors } = await runProgram(context, ["find", path, "-type", "f", "-printf", "%s\\n"], {
    onOutput,
  });
  if (code !== 0) throw permanentError(`cannot measure the copy: ${lastLines(errors)}`);
  return total;
}
