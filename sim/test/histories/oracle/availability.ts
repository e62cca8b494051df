// Guarantee 3: a service without data that served before a failed update serves after it.
import { isCommand, optionsOf } from "../history.ts";
import type { ObservedService, Outcome, Round } from "../observation.ts";
import {
  type Checker,
  changesNodes,
  hasData,
  hasHostPort,
  isSteady,
  keyOf,
  lastingServices,
  replicasOf,
  stepsOn,
  tagOf,
} from "./facts.ts";

export const availability: Checker = (round, report) => {
  if (changesNodes(round) || !round.before.isSettled) return;
  for (const [name, before, after] of lastingServices(round)) {
    const steps = stepsOn(round, name);
    const [step, second] = steps;
    if (!step || before.serving.length === 0 || hasData(before) || replicasOf(after) === 0) continue;
    if (hasData(after) || steps.some((each) => isLeftAsItIs(each, name, after))) continue;
    const isUpdate = steps.every((each) => isCommand(each, "up", "service update"));
    if (!isUpdate) continue;
    if (steps.every(({ exitCode }) => exitCode !== 0))
      report(
        `3-down-after-failed-${isCommand(step, "up") ? "up" : "update"}`,
        after.serving.length === 0 && `${name} does not serve; its update is ${after.UpdateStatus?.State}`,
      );
    if (second || !isSteady(before)) continue;
    const image = optionsOf(step).get("image") ?? step.checkout.services[keyOf(name)]?.image;
    const isOnlyImage = isCommand(step, "service update") && optionsOf(step).size === 1;
    if (image?.startsWith("absent") && isOnlyImage)
      report(
        "3-stopped-before-pull",
        before.running.some((each) => !after.running.includes(each)) &&
          `${name} has stopped a task for ${image}`,
      );
    if (step.exitCode === 0 && isCommand(step, "up") && startsFirst(step, name, before, after))
      report("3-exposed-port-not-awaited", whyRefused(round, before, after));
  }
};

/** Whether the user has asked that a failure is not rolled back. */
function isLeftAsItIs(step: Outcome, name: string, { Spec }: ObservedService): boolean {
  if (!isCommand(step, "up")) return Spec.UpdateConfig?.FailureAction === "continue";
  const action = step.checkout.services[keyOf(name)]?.["deploy.update_config.failure_action"];
  return action === "continue" || action === "pause" || optionsOf(step).has("now");
}

/** Whether the deployment replaces an internal server with `expose`, with room for both versions. */
function startsFirst(
  { checkout }: Outcome,
  name: string,
  before: ObservedService,
  after: ObservedService,
): boolean {
  const keys = checkout.services[keyOf(name)] ?? {};
  const ports = new Set([...before.running, ...after.running].map(({ env }) => env.PORT));
  return (
    keys["deploy.update_config.order"] === "start-first" &&
    ports.size === 1 &&
    keys.expose !== undefined &&
    ports.has(keys.expose) &&
    tagOf(before) !== tagOf(after) &&
    isSteady(after) &&
    !hasHostPort(before) &&
    !hasHostPort(after) &&
    !Object.keys(keys).some((key) => /max_replicas|constraints/.test(key))
  );
}

function whyRefused({ started }: Round, before: ObservedService, { Spec }: ObservedService): string | false {
  const stopped = Math.max(...before.serving.map(({ stoppedAt = Infinity }) => stoppedAt));
  const listens = Math.min(
    ...started.filter(({ service }) => service === Spec.Name).map(({ listensAt }) => listensAt),
  );
  return (
    listens > stopped && `${Spec.Name} has refused connections for ${Math.ceil((listens - stopped) / 1000)} s`
  );
}
