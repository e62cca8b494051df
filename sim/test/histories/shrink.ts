import { formatHistory, type Step, splitPair } from "./history.ts";
import { runHistory } from "./run.ts";

/** Removes steps, options and compose keys, and lowers numbers, for as long as the history fails the same check. */
export async function shrink(history: Step[], check: string): Promise<Step[]> {
  let smallest = history;
  const tried = new Set<string>();
  const adopt = async (candidate: Step[]): Promise<boolean> => {
    const text = formatHistory(candidate);
    if (tried.has(text)) return false;
    tried.add(text);
    const violation = (await runHistory(candidate, check)).violations.find((each) => each.check === check);
    if (violation) smallest = candidate.slice(0, violation.steps);
    return violation !== undefined;
  };
  await adopt(history);
  for (let former: Step[] = []; former !== smallest; ) {
    former = smallest;
    for (const length of [4, 2, 1])
      for (let i = smallest.length - length; i > 0; i = Math.min(i, smallest.length) - length)
        await adopt(smallest.toSpliced(i, length));
    for (let i = 0; i < smallest.length; i++)
      for (const simpler of simplifications(smallest[i]!))
        if (await adopt(smallest.with(i, simpler))) {
          i--;
          break;
        }
  }
  return smallest;
}

function* simplifications(step: Step): Generator<Step> {
  const { actor, words } = step;
  if (step.isBackground) yield { ...step, isBackground: false };
  for (const [i, word] of words.entries()) {
    const [key, value] = splitPair(word);
    if (word.startsWith("--") || (words[0] === "edit" && i > 1) || key === "seed")
      yield { ...step, words: words.toSpliced(i, 1) };
    const isCount = /(replicas|managers|workers)$/.test(key) || words[2] === "scale";
    const lowest = key === "workers" ? 0 : 1;
    if (isCount && Number(value) > lowest)
      yield { ...step, words: words.with(i, `${key}=${key === "managers" ? 1 : Number(value) - 1}`) };
  }
  if (actor === "bob") yield { ...step, actor: "alice" };
}
