// Data carries a lineage, which advances with each standby copy, backup and WAL upload. Each copy remembers its generation.
//
// | relation  | the data, compared with a copy                  | the copy       | `creel status`                      |
// |-----------|-------------------------------------------------|----------------|-------------------------------------|
// | descends  | has passed through the copy's generation        | is overwritten | -                                   |
// | older     | has returned to an earlier generation           | is kept        | a problem, unless an operator chose |
// | diverged  | did that, and has advanced since                | is kept        | a problem, unless an operator chose |
// | unrelated | has no mark, another origin, or a cut history   | is kept        | a risk                              |

import type { Generation, Lineage } from "../gen/creel/cluster/v1/lineage.ts";
import type { Millis } from "../time/clock.ts";

/** They must fit into one block of ext4, beside other extended attributes. */
const MAX_BRANCHES = 32;

export type Relation = "descends" | "older" | "diverged" | "unrelated";

/** The lineage of data that has never been copied. */
export function newLineage(origin: Millis): Lineage {
  return { origin, branches: [], chosenAt: 0, isFinal: false };
}

/** The data's current generation. */
export function headOf({ origin, branches }: Lineage): Generation {
  return branches.at(-1) ?? { origin, branch: "", number: 0, time: origin };
}

export function relationTo(lineage: Lineage | undefined, copy: Generation): Relation {
  // the disk cannot store a lineage
  if (copy.number === 0) return "descends";
  if (lineage?.origin !== copy.origin) return "unrelated";
  const { branches } = lineage;
  const reached = branches.find(({ branch }) => branch === copy.branch)?.number;
  if ((reached ?? 0) >= copy.number) return "descends";
  const mayHaveForgotten = branches.length === MAX_BRANCHES && copy.time < (branches[0]?.time ?? 0);
  if (reached === undefined && mayHaveForgotten) return "unrelated";
  return headOf(lineage).time < copy.time ? "older" : "diverged";
}

/** Whether the data lacks writes of this copy, and no operator has chosen that. */
export function isRewound(lineage: Lineage, copy: Generation): boolean {
  return ["older", "diverged"].includes(relationTo(lineage, copy)) && lineage.chosenAt < copy.time;
}

/** The time of the data's last generation before `time`. */
export function lastGenerationBefore({ origin, branches }: Lineage, time: Millis): Millis {
  return branches.findLast((each) => each.time < time)?.time ?? origin;
}

/** What a node knows when it begins a generation. */
export interface Advance {
  now: Millis;
  /** The generation that this process last gave the data. */
  written: Generation | undefined;
  /** The generations of its copies. */
  known: Generation[];
  /** A random id, in case a branch must begin. */
  branch: string;
}

/**
 * The lineage with one more generation. After a rewind, the numbers that follow the head are taken already. So a branch
 * continues only if this process wrote its head, and no copy is ahead of it, as after a snapshot that includes memory.
 */
export function advanced(lineage: Lineage, { now, written, known, branch }: Advance): Lineage {
  const head = headOf(lineage);
  const isOwn = written?.branch === head.branch && written.number === head.number;
  const continues = isOwn && !known.some((each) => each.branch === head.branch && each.number > head.number);
  const next = continues ? { branch: head.branch, number: head.number + 1 } : { branch, number: 1 };
  return withGeneration(lineage, { ...next, origin: lineage.origin, time: now });
}

/** The lineage after the data has reached this generation. */
export function withGeneration(lineage: Lineage, generation: Generation): Lineage {
  const { origin, branch, number } = generation;
  const earlier = lineage.origin === origin ? lineage.branches.filter((each) => each.branch !== branch) : [];
  const branches = [...earlier, ...(number > 0 ? [generation] : [])].slice(-MAX_BRANCHES);
  return { origin, branches, chosenAt: lineage.chosenAt, isFinal: false };
}

/** For a tag in the repository. */
export function formatGeneration({ origin, branch, number, time }: Generation): string {
  return [origin, branch, number, time].join(".");
}

/** Undefined for other text. */
export function parseGeneration(text: string): Generation | undefined {
  const [, origin, branch, number, time] = /^(\d+)\.(\w*)\.(\d+)\.(\d+)$/.exec(text) ?? [];
  if (branch === undefined) return undefined;
  return { origin: Number(origin), branch, number: Number(number), time: Number(time) };
}
