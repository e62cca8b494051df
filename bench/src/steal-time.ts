import { readFileSync } from "node:fs";

/** Above this share of stolen CPU time, a sample is repeated. */
const MAX_STEAL = 0.02;

/** Samples that were disturbed because the host of this virtual machine used its CPUs for others. */
export const disturbedSamples = { repeated: 0, kept: 0 };

/** CPU ticks since boot: stolen ones, and all. */
function ticks(): { stolen: number; all: number } {
  const [, ...fields] = readFileSync("/proc/stat", "utf8").split("\n", 1)[0].split(/ +/);
  const times = fields.slice(0, 8).map(Number);
  return { stolen: times[7] ?? 0, all: times.reduce((sum, each) => sum + each) };
}

/** Repeats `work` while CPU time is stolen, as long as `mayRepeat` returns true. */
export async function repeatIfDisturbed<T>(work: () => Promise<T>, mayRepeat: () => boolean): Promise<T> {
  for (;;) {
    const before = ticks();
    const result = await work();
    const after = ticks();
    if (after.stolen - before.stolen <= MAX_STEAL * (after.all - before.all)) return result;
    const repeat = mayRepeat();
    disturbedSamples[repeat ? "repeated" : "kept"]++;
    if (!repeat) return result;
  }
}

/** A message about disturbed samples, if there are any. */
export function disturbanceNote(): string | undefined {
  const { repeated, kept } = disturbedSamples;
  if (repeated + kept === 0) return undefined;
  const left = kept > 0 ? `; ${kept} more were kept, as this did not end: the numbers are unreliable` : "";
  return `the host of this virtual machine used its CPUs for others: ${repeated} disturbed samples were repeated${left}`;
}
