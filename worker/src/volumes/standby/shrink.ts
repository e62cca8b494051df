// Detects a source that has lost most of its data, so that the previous generation is kept.
import type { StandbyShrink } from "@creel/shared/gen/cluster/v1/standby.ts";
import type { Offered, StandbyStep } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { hasShrunk } from "@creel/shared/shrink";
import { permanentError, type StepContext } from "../environment.ts";
import { resolveDataPlace } from "../folders.ts";
import { lastLines, runProgram } from "../programs.ts";

/** The bytes of one source in the last generation and in the new one. */
export interface SourceChange extends Pick<Offered, "startedEmpty"> {
  name: string;
  before: number;
  after: number;
}

/** The first source that has lost its data. `together` has the former sizes of all the copy's sources. */
export function findShrink(
  sources: SourceChange[],
  together: number[] = sources.map(({ before }) => before),
): StandbyShrink | undefined {
  const shrunk = sources.find(({ before, after, startedEmpty }) =>
    hasShrunk(before, startedEmpty ? 0 : after, together),
  );
  return shrunk && { name: shrunk.name, bytes: shrunk.before, startedEmpty: shrunk.startedEmpty ?? false };
}

/** Compares this node's live data with the sizes of a copy that is about to be deleted. */
export async function compareWithCopy(
  context: StepContext,
  { copy, sizes }: StandbyStep,
): Promise<StandbyShrink | undefined> {
  const changes: SourceChange[] = [];
  for (const { name, createdAt } of copy.sources) {
    const { mountpoint } = await resolveDataPlace(context, name, createdAt);
    const startedEmpty = context.places.wasStartedEmpty(name, copy.offeredAt);
    changes.push({ name, before: sizes[name] ?? 0, after: await bytesIn(context, mountpoint), startedEmpty });
  }
  return findShrink(changes, Object.values(sizes));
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
  const find = ["find", path, "-ignore_readdir_race", "-type", "f", "-printf", "%s\\n"];
  const { code, errors } = await runProgram(context, find, { onOutput });
  if (code !== 0) throw permanentError(`cannot measure the data: ${lastLines(errors)}`);
  return total;
}
