// Guarantee 7: an acknowledged request was applied once, a refused one not at all, and an unknown outcome is named.
import { argumentsOf, formatStep, isCommand, optionsOf, splitPair } from "../history.ts";
import type { Observation, Outcome, Round } from "../observation.ts";
import {
  type Checker,
  canServe,
  changesNodes,
  eligibleNodes,
  hasData,
  hasHostPort,
  hasRoom,
  isStackCommand,
  type Report,
  replicasOf,
  serviceOf,
  stepsOn,
} from "./facts.ts";
import { newDeployments } from "./releases.ts";

const UNKNOWN_OUTCOME = /outcome is unknown|may or may not have been applied/;
const KINDS = ["network", "secret", "config"] as const;

export const requests: Checker = (round, report) => {
  for (const step of round.steps) {
    const times = timesApplied(step, round);
    if (times === undefined) continue;
    const text = `"${formatStep(step)}"`;
    report("7-applied-twice", times > 1 && `${text} was applied ${times} times`);
    // other commands also fail if their tasks do
    const isOnlyRequest =
      optionsOf(step).has("detach") || !isCommand(step, "service create", "service update", "service scale");
    if (step.exitCode === 0) report("7-acknowledged-but-lost", times === 0 && `${text} was not applied`);
    else if (isOnlyRequest && !UNKNOWN_OUTCOME.test(step.output))
      report("7-refused-but-applied", times > 0 && `${text} was applied, but printed: ${step.output}`);
  }
  checkExclusions(round, report);
  checkNewServices(round, report);
};

/** How often the request has taken effect; undefined if the round does not show that. */
function timesApplied(step: Outcome, round: Round): number | undefined {
  const { before, after, steps } = round;
  const change = (read: (state: Observation) => unknown): number | undefined =>
    read(before) ? undefined : Number(Boolean(read(after)));
  const [argument = ""] = argumentsOf(step);
  const kind = KINDS.find((each) => isCommand(step, each));
  if (kind) {
    if (steps.some((other) => other !== step && isCommand(other, kind))) return undefined;
    return change(({ objects }) => objects[kind].has(argument) === isCommand(step, `${kind} create`));
  }
  if (isCommand(step, "up") && optionsOf(step).has("detach") && steps.filter(isStackCommand).length === 1) {
    const deployments = newDeployments(round).length;
    // a request that equals the latest deployment adds none
    return step.exitCode === 0 && deployments === 0 && before.deployments.length > 0
      ? undefined
      : deployments;
  }
  const name = serviceOf(step);
  if (name === undefined) return undefined;
  const options = optionsOf(step);
  const others = stepsOn(round, name).filter((other) => other !== step);
  const [former, service] = [before.services.get(name), after.services.get(name)];
  if (isCommand(step, "service rm"))
    return others.length > 0 ? undefined : change(({ services }) => !services.has(name));
  // a rollback undoes a request that was applied
  if (service?.UpdateStatus?.State.startsWith("rollback") && service.Version.Index !== former?.Version.Index)
    return undefined;
  if (!others.every((other) => isCommand(other, "service create", "service update", "service scale")))
    return undefined;
  if (options.has("force") && former && service && others.length === 0)
    return (service.Spec.TaskTemplate.ForceUpdate ?? 0) - (former.Spec.TaskTemplate.ForceUpdate ?? 0);
  const label = options.get("label") ?? options.get("label-add");
  if (label)
    return change(
      ({ services }) => services.get(name)?.Spec.Labels?.[splitPair(label)[0]] === splitPair(label)[1],
    );
  if (others.length > 0) return undefined;
  if (isCommand(step, "service create")) return change(({ services }) => services.has(name));
  if (!isCommand(step, "service scale") || !former?.Spec.Mode?.Replicated) return undefined;
  return change(
    ({ services }) => services.get(name)?.Spec.Mode?.Replicated?.Replicas === Number(splitPair(argument)[1]),
  );
}

function checkExclusions({ before, steps, after }: Round, report: Report): void {
  if (steps.length < 2) return;
  const created = steps
    .filter(({ words, exitCode }) => words[2] === "create" && exitCode === 0)
    .map((step) => `${step.words[1]} ${serviceOf(step) ?? argumentsOf(step)[0]}`);
  const twice = created.find((each, i) => created.indexOf(each) < i);
  if (!steps.some(({ words }) => words[2] === "rm"))
    report("7-created-twice", twice && `${twice} was created twice`);
  const ports = [...after.services.values()].flatMap(({ Spec }) =>
    (Spec.EndpointSpec?.Ports ?? [])
      .filter(({ PublishMode }) => PublishMode !== "host")
      .map((each) => each.PublishedPort),
  );
  report("7-port-published-twice", new Set(ports).size < ports.length && `the published ports are ${ports}`);
  const missing = missingObjects(after).find((each) => !missingObjects(before).includes(each));
  report("7-removed-while-in-use", missing);
}

function missingObjects({ services, objects }: Observation): string[] {
  return [...services].flatMap(([name, { Spec }]) => {
    const { Networks, ContainerSpec } = Spec.TaskTemplate;
    const used = {
      network: Networks?.map(({ Target }) => Target),
      secret: ContainerSpec.Secrets?.map(({ SecretID }) => SecretID),
      config: ContainerSpec.Configs?.map(({ ConfigID }) => ConfigID),
    };
    return KINDS.filter((kind) =>
      used[kind]?.some((id) => !objects[kind].values().some((each) => each === id)),
    ).map((kind) => `${name} uses a ${kind} that was removed`);
  });
}

/** A service that was accepted runs, unless its image, user, placement or reservation prevents that. */
function checkNewServices(round: Round, report: Report): void {
  if (changesNodes(round)) return;
  for (const [name, service] of round.after.services) {
    const isNew =
      !round.before.services.has(name) &&
      stepsOn(round, name).every((step) => isCommand(step, "service create"));
    const isPlaceable =
      eligibleNodes(round.after, service).some((node) => hasRoom(round.after, service, node)) &&
      !hasData(service) &&
      !hasHostPort(service);
    const isComplete = !missingObjects(round.after).some((text) => text.startsWith(`${name} `));
    if (isNew && isPlaceable && isComplete && canServe(service) && replicasOf(service) !== 0)
      report("7-accepted-but-never-runs", service.running.length === 0 && `${name} has no running task`);
  }
}
