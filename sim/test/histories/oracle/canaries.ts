// The exception to guarantee 4: a canary runs beside the whole old release until it is promoted, and leaves nothing otherwise.
import { isCommand } from "../history.ts";
import type { Observation, ObservedService, Round } from "../observation.ts";
import {
  type Checker,
  canaryOf,
  canServe,
  eligibleNodes,
  isPromotion,
  isStackCommand,
  keyOf,
  maxPerNode,
  type Report,
  replicasOf,
  scopeOf,
  startsCanary,
  stepsOn,
  tagOf,
} from "./facts.ts";

const oldTagOf = ({ PreviousSpec }: ObservedService): string | undefined =>
  PreviousSpec?.TaskTemplate.ContainerSpec.Image.split("@")[0];

const namesIn = (state: Observation): string[] =>
  canaryOf(state)?.Canary?.Services.map(({ Name }) => Name) ?? [];

const endsCanary = ({ before, after }: Round): boolean =>
  canaryOf(before) !== undefined && canaryOf(before)?.CreatedAt !== canaryOf(after)?.CreatedAt;

/** If the round ends a canary, the other checks compare its outcome with the old release, as if the canary had never been. */
export function withoutEndedCanary(round: Round): Round {
  if (!endsCanary(round)) return round;
  const services = new Map(round.before.services);
  for (const name of namesIn(round.before)) {
    const service = services.get(name);
    if (!service?.PreviousSpec) continue;
    // the protections of a canary apply to both versions
    const Spec = { ...service.Spec, TaskTemplate: service.PreviousSpec.TaskTemplate };
    const [running = [], serving = []] = [service.running, service.serving].map((all) =>
      all.filter(({ image }) => image === oldTagOf(service)),
    );
    services.set(name, { ...service, Spec, running, serving });
  }
  return { ...round, before: { ...round.before, services } };
}

export function canaries(): Checker {
  /** By service: its tag before the canary, and the one that the canary's checkout has. */
  let tags = new Map<string, { old: string; wanted: string }>();
  return (round, report) => {
    const { steps, after } = round;
    const [step, second] = steps.filter(isStackCommand);
    for (const name of tags.keys())
      if (
        stepsOn(round, name).some(
          (each) => isCommand(each, "service update", "service rollback") && !each.exitCode,
        )
      )
        tags.delete(name);
    if (endsCanary(round)) {
      if (step && !second) checkEnd(round, tags, report);
      tags = new Map();
    }
    if (step && !second && startsCanary(step) && step.exitCode === 0 && tags.size === 0) {
      const { services } = withoutEndedCanary(round).before;
      report("4-canary-not-held", !canaryOf(after) && "up has succeeded, but no canary waits");
      for (const name of scopeOf(step)) {
        const [old, wanted] = [services.get(name), step.checkout.services[keyOf(name)]?.image];
        if (old && wanted && tagOf(old) !== wanted) tags.set(name, { old: tagOf(old), wanted });
      }
    }
    const canary = canaryOf(after)?.Canary;
    for (const [name, { old, wanted }] of tags) {
      const service = after.services.get(name);
      if (!canary || !service) continue;
      if (namesIn(after).includes(name))
        report("4-canary-replicas", whyMiscounted(after, name, old, wanted, canary.Percent), (later) =>
          Boolean(whyMiscounted(later, name, old, wanted, canary.Percent)),
        );
      else report("4-changed-before-promotion", tagOf(service) !== old && `${name} runs ${tagOf(service)}`);
    }
  };
}

function checkEnd(round: Round, tags: Map<string, { old: string; wanted: string }>, report: Report): void {
  const isPromoted = round.steps.some((step) => isPromotion(step) && step.exitCode === 0);
  for (const [name, { wanted }] of tags) {
    const service = round.after.services.get(name);
    if (!service) continue;
    const running = new Set([tagOf(service), ...service.running.map(({ image }) => image)]);
    const isAsked = round.steps.some(
      (step) => isPromotion(step) || (isCommand(step, "up") && scopeOf(step).includes(name)),
    );
    if (isPromoted)
      report(
        "4-other-release-runs",
        `${[...running]}` !== wanted && `${name} runs ${[...running]} instead of ${wanted}`,
      );
    else if (!isAsked) report("4-canary-remains", running.has(wanted) && `${name} runs ${wanted}`);
  }
}

function whyMiscounted(
  state: Observation,
  name: string,
  old: string,
  wanted: string,
  percent: number,
): string | false {
  const service = state.services.get(name);
  const replicas = (service && replicasOf(service)) ?? 0;
  if (!service?.PreviousSpec || !canServe(service) || /^(absent|broken|deaf)/.test(old)) return false;
  const hasRoom = [service, { ...service, Spec: service.PreviousSpec }].every(
    (version) => eligibleNodes(state, version).length > 0 && maxPerNode(version) === Infinity,
  );
  const found = [old, wanted].map((tag) => service.running.filter(({ image }) => image === tag).length);
  const expected = [replicas, Math.ceil((replicas * Math.max(percent, 1)) / 100)];
  return (
    hasRoom &&
    `${found}` !== `${expected}` &&
    `${name} has ${found} old and new replicas instead of ${expected}`
  );
}
