// Guarantee 5: a service keeps its data, and no prune removes data that it has left behind.
import { isCommand, optionsOf } from "../history.ts";
import type { Round } from "../observation.ts";
import type { Replica } from "../programs.ts";
import { type Checker, isInStack, nameOf, replicasOf } from "./facts.ts";

export function data(): Checker {
  /** By service: the last replica that has written. */
  const writers = new Map<string, Replica>();
  /** The services that have lost their data, whose later starts show nothing new. */
  const damaged = new Set<string>();
  /** By write: the ID of the service. */
  const owners = new Map<number, string | undefined>();
  return (round, report) => {
    const { before, steps, after } = round;
    const isAccepted = steps.some(
      (step) => isCommand(step, "backup restore", "volume adopt") || optionsOf(step).has("accept-loss"),
    );
    for (const replica of round.started.filter(({ listensAt }) => Number.isFinite(listensAt))) {
      const { service: name, data: own } = replica;
      const service = after.services.get(name);
      const last = writers.get(name);
      if (own) writers.set(name, replica);
      if (own) owners.set(own.wrote, service?.ID);
      const expected = last?.data?.wrote ?? round.filled.get(own?.volume ?? "");
      // Docker's services have a volume on each node
      const isShared = isInStack(name) || (service !== undefined && replicasOf(service) === 1);
      if (!isShared) damaged.add(name);
      if (expected === undefined || isAccepted || damaged.has(name)) continue;
      const isLost = !own?.found.includes(expected);
      report(
        causeOf(round, replica, last),
        isLost && `${name} has started on ${replica.node} without its latest data`,
      );
      if (isLost) damaged.add(name);
    }
    for (const name of writers.keys())
      if (!after.services.has(name)) for (const each of [writers, damaged]) each.delete(name);
    if (!steps.some((step) => isCommand(step, "volume prune"))) return;
    const kept = new Set(after.volumes.flatMap(({ writes }) => writes));
    const ids = new Set([...after.services.values()].map(({ ID }) => ID));
    const lost = before.volumes.find(({ writes }) =>
      writes.some((each) => !kept.has(each) && ids.has(owners.get(each) ?? "")),
    );
    report("5-prune-removes-data", lost && `${lost.name} on ${lost.node} had the only copy of some writes`);
  };
}

function causeOf({ steps, after }: Round, replica: Replica, last: Replica | undefined): string {
  if (!last) return "5-external-volume-created";
  if (replica.data?.volume !== last.data?.volume) {
    if (steps.some((step) => isCommand(step, "stack rollback"))) return "5-rollback-changes-volume";
    return replica.data?.found.length ? "5-outdated-volume" : "5-empty-volume-replaces-data";
  }
  if (!after.nodes.some((node) => nameOf(node) === last.node)) return "5-empty-after-node-removal";
  return replica.number === last.number ? "5-data-lost" : "5-replicas-split-volume";
}
