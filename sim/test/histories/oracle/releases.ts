// Guarantee 4: a complete deployment runs its release, and a rejected one never returns unasked.
import type { Deployment } from "@creel/shared/api/stacks";
import { argumentsOf, isCommand, optionsOf } from "../history.ts";
import type { ObservedService, Round } from "../observation.ts";
import {
  type Checker,
  canaryOf,
  hasData,
  imageOf,
  isInStack,
  isPromotion,
  isStackCommand,
  keyOf,
  lastingServices,
  type Report,
  scopeOf,
  startsCanary,
  stepsOn,
  tagOf,
} from "./facts.ts";

const isScheduled = ({ Spec }: ObservedService): boolean => Spec.Mode?.ReplicatedJob !== undefined;

/** The deployments that were requested in the round. */
export function newDeployments({ before, after }: Round): Deployment[] {
  const known = before.deployments.map(({ CreatedAt }) => CreatedAt);
  return after.deployments.filter(({ CreatedAt }) => !known.includes(CreatedAt));
}

export function releases(): Checker {
  /** Each as `SERVICE TAG`: what a successful command has asked for, and what has outlasted a round. */
  const accepted = new Set<string>();
  const rejected = new Set<string>();
  return (round, report) => {
    checkCompleted(round, report);
    checkSchedules(round, report);
    const asked = new Set<string>();
    for (const step of round.steps.filter((each) => isCommand(each, "up")))
      for (const name of scopeOf(step)) {
        const release = `${name} ${step.checkout.services[keyOf(name)]?.image}`;
        asked.add(release);
        // only a promotion accepts a canary
        (step.exitCode === 0 && !startsCanary(step) ? accepted : rejected).add(release);
      }
    const held = canaryOf(round.after)?.Canary?.Services.map(({ Name }) => Name) ?? [];
    for (const [name, service] of round.after.services) {
      if (held.includes(name)) continue;
      const release = `${name} ${tagOf(service)}`;
      const isNamed = stepsOn(round, name).some(
        (step) =>
          isCommand(step, "service") ||
          isPromotion(step) ||
          (isCommand(step, "stack rollback") && argumentsOf(step).length > 0),
      );
      if (isInStack(name) && stepsOn(round, name).length > 0 && !isNamed && !asked.has(release))
        report(
          "4-rejected-release-returns",
          rejected.has(release) && !accepted.has(release) && `${name} runs ${tagOf(service)}`,
        );
      accepted.add(release);
    }
  };
}

function checkCompleted(round: Round, report: Report): void {
  const [step, second] = round.steps.filter(isStackCommand);
  if (!step || second || step.exitCode !== 0 || !isCommand(step, "up") || optionsOf(step).has("detach"))
    return;
  if (startsCanary(step)) return;
  for (const name of scopeOf(step).filter((each) => stepsOn(round, each).length === 1)) {
    const [before, after] = [round.before.services.get(name), round.after.services.get(name)];
    const { image: tag = "", "deploy.update_config.failure_action": action } =
      step.checkout.services[keyOf(name)] ?? {};
    const tags = new Set([after && tagOf(after), ...(after?.running.map(({ image }) => image) ?? [])]);
    if (action !== "continue")
      report(
        "4-other-release-runs",
        (tags.size > 1 || !tags.has(tag)) && `${name} runs ${[...tags]} instead of ${tag}`,
      );
    if (!before || !after || tagOf(before) !== tag || !imageOf(before).includes("@")) continue;
    if (imageOf(before) === `${tag}@${step.digests[tag]}`) continue;
    const isNamed = argumentsOf(step).includes(keyOf(name)) || optionsOf(step).has("pull");
    const hasMoved = imageOf(after) !== imageOf(before);
    if (hasData(after) && !isNamed)
      report("4-newer-image-on-data", hasMoved && `${name} runs a newer ${tag}`);
    else if (newDeployments(round).every(({ Changes }) => Changes.length === 0) && tag.includes("/"))
      report("4-nothing-deployed", !hasMoved && `up has succeeded, but ${name} runs an older ${tag}`);
  }
}

/** A deployment that rolls back its services also rolls back its schedules. */
function checkSchedules(round: Round, report: Report): void {
  const [deployment, second] = newDeployments(round);
  if (second || deployment?.State !== "failed" || !deployment.Steps.some(({ State }) => State === "undone"))
    return;
  for (const [name, before, after] of lastingServices(round))
    if (isScheduled(before) && stepsOn(round, name).every(isStackCommand))
      report("4-schedule-not-rolled-back", tagOf(after) !== tagOf(before) && `${name} runs ${tagOf(after)}`);
}
