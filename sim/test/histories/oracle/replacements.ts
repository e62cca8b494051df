// Guarantee 1: scaling, and settings that are not part of the container, replace no running task.
import { isCommand, optionsOf } from "../history.ts";
import type { ObservedService, Outcome, Round } from "../observation.ts";
import {
  type Checker,
  changesNodes,
  eligibleNodes,
  imageOf,
  isSteady,
  keyOf,
  lastingServices,
  maxPerNode,
  nameOf,
  replicasOf,
  startsCanary,
  stepsOn,
} from "./facts.ts";

const OTHER_OPTIONS = /^(detach|replicas|label-|update-|rollback-|restart-|constraint-|placement-pref-)/;
const OTHER_KEYS = /^deploy\.(replicas|placement|restart_policy|update_config|rollback_config|labels\.team)/;

/** What a checkout says about a service's container. */
function containerIn({ checkout }: Outcome, service: string): string {
  const keys = Object.entries(checkout.services[keyOf(service)] ?? {}).filter(
    ([key]) => !OTHER_KEYS.test(key),
  );
  return JSON.stringify([keys.sort(), keys.some(([, value]) => value.includes("$")) && checkout.env]);
}

export function replacements(): Checker {
  /** By service: the container that the last `up` has deployed, unless it may have changed since. */
  const deployed = new Map<string, string>();

  /** The name of the check for a step that leaves the container as it is. */
  function checkFor(step: Outcome | undefined, name: string, before: ObservedService): string | undefined {
    if (!step) return "1-replaced-by-unrelated-command";
    if (step.exitCode !== 0) return undefined;
    if (isCommand(step, "service scale")) return "1-replaced-by-scale";
    if (isCommand(step, "service rewrite")) return "1-replaced-by-rewrite";
    const options = [...optionsOf(step).keys()];
    if (isCommand(step, "service update"))
      return options.every((option) => OTHER_OPTIONS.test(option)) ? "1-replaced-by-setting" : undefined;
    const tag = step.checkout.services[keyOf(name)]?.image ?? "";
    const isSame =
      deployed.get(name) === containerIn(step, name) && imageOf(before) === `${tag}@${step.digests[tag]}`;
    return isCommand(step, "up") && isSame && !options.includes("force-recreate")
      ? "1-replaced-by-up"
      : undefined;
  }

  return (round, report) => {
    const unchanged = new Set<string>();
    for (const [name, before, after] of lastingServices(round)) {
      const [step, second] = stepsOn(round, name);
      const check = second ? undefined : checkFor(step, name, before);
      if (!check) continue;
      unchanged.add(name);
      const isRebalanced = round.started.some((each) => each.service === name && each.isRebalanced);
      // unlike scaling, an update resumes one that is paused
      const isAtRest =
        check === "1-replaced-by-scale" ? before.serving.length === before.running.length : isSteady(before);
      if (round.before.isSettled && isAtRest && !changesNodes(round) && !isRebalanced)
        report(check, whyReplaced(round, before, after));
    }
    for (const name of deployed.keys()) if (!unchanged.has(name)) deployed.delete(name);
    for (const name of round.after.services.keys()) {
      const [step, second] = stepsOn(round, name);
      const isComplete = step?.exitCode === 0 && !second && !optionsOf(step).has("detach");
      if (isComplete && isCommand(step, "up") && !startsCanary(step))
        deployed.set(name, containerIn(step, name));
    }
  };
}

function whyReplaced(round: Round, before: ObservedService, after: ObservedService): string | undefined {
  const matching = eligibleNodes(round.after, after)
    .map((node) => before.running.filter((each) => each.node === nameOf(node)).length)
    .reduce((sum, count) => sum + Math.min(count, maxPerNode(after)), 0);
  const wanted = replicasOf(after) ?? Infinity;
  // either rule may choose the replicas that go
  if (matching < before.running.length && wanted < (replicasOf(before) ?? 0)) return undefined;
  const kept = before.running.filter((each) => after.running.includes(each)).length;
  const expected = Math.min(matching, wanted);
  return kept < expected
    ? `${after.Spec.Name} has kept ${kept} of its containers instead of ${expected}`
    : undefined;
}
