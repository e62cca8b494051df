// Guarantee 2: after an update or a scale-down, replicas are placed as a new service's would be.
import type { Node } from "@creel/shared/api/nodes";
import { isCommand } from "../history.ts";
import type { Observation } from "../observation.ts";
import {
  type Checker,
  changesNodes,
  eligibleNodes,
  hasData,
  hasHostPort,
  isInStack,
  isSteady,
  lastingServices,
  maxPerNode,
  nameOf,
  replicasOf,
  reservesMemory,
  stepsOn,
  zoneOf,
} from "./facts.ts";

export const placement: Checker = (round, report) => {
  if (changesNodes(round) || !round.before.isSettled) return;
  for (const [name, before, after] of lastingServices(round)) {
    const [step, second] = stepsOn(round, name);
    const count = after.running.length;
    if (step?.exitCode !== 0 || second || !isSteady(after) || count !== replicasOf(after) || count === 0)
      continue;
    // on full nodes, replicas go where they fit
    if (reservesMemory(after)) continue;
    const kept = after.running.filter((each) => before.running.includes(each));
    if (kept.length === 0 && before.running.length > 0 && !hasData(after))
      report("2-uneven-after-update", whyUneven(round.after, name));
    if (kept.length < count || count >= before.running.length || !isSteady(before)) continue;
    // clients reach a host port at a specific node, so such a replica never moves
    if (!hasData(after) && !hasHostPort(after))
      report("2-uneven-after-scale-down", whyUneven(round.after, name), (later) =>
        Boolean(whyUneven(later, name)),
      );
    if (!isInStack(name) || !isCommand(step, "up", "service scale")) continue;
    const numbers = ({ running }: typeof after): number[] =>
      running.map(({ number }) => number).sort((a, b) => a - b);
    const nodes = eligibleNodes(round.after, after).map(nameOf);
    if (before.running.every(({ node }) => nodes.includes(node)) && maxPerNode(before) === maxPerNode(after))
      report(
        "2-gap-in-numbers",
        `${numbers(after)}` !== `${numbers(before).slice(0, count)}` &&
          `${name} has kept the replicas ${numbers(after)} of ${numbers(before)}`,
      );
  }
};

/** A new service has no replica whose move would even out the zones, or the nodes of a zone. */
function whyUneven(observation: Observation, name: string): string | undefined {
  const service = observation.services.get(name);
  if (!service) return undefined;
  const nodes = eligibleNodes(observation, service);
  const groupOf = service.Spec.TaskTemplate.Placement?.Preferences?.length ? zoneOf : () => "";
  const onNode = (node: Node): number => service.running.filter((each) => each.node === nameOf(node)).length;
  const inGroup = (node: Node): number =>
    nodes.filter((each) => groupOf(each) === groupOf(node)).reduce((sum, each) => sum + onNode(each), 0);
  const isBetter = (from: Node, to: Node): boolean => {
    const load = groupOf(from) === groupOf(to) ? onNode : inGroup;
    return onNode(from) > 0 && onNode(to) < maxPerNode(service) && load(from) - load(to) > 1;
  };
  if (!nodes.some((from) => nodes.some((to) => isBetter(from, to)))) return undefined;
  const counts = nodes.map(
    (node) => `${onNode(node)} on ${nameOf(node)}${groupOf(node) && ` (${groupOf(node)})`}`,
  );
  return `${name} has ${counts.join(", ")}`;
}
