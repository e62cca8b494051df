// Guarantee 5: a service keeps its data, and no prune removes data that it has left behind.
import { accepts, argumentsOf, isCommand, optionsOf } from "../history.ts";
import type { Observation, Round } from "../observation.ts";
import type { Replica } from "../programs.ts";
import { type Checker, isInStack, keyOf, nameOf, replicasOf } from "./facts.ts";

export function data(): Checker {
  /** By service: the last replica that has written. */
  const writers = new Map<string, Replica>();
  /** The services that have lost their data, whose later starts show nothing new. */
  const damaged = new Set<string>();
  /** By write: the ID of the service. */
  const owners = new Map<number, string | undefined>();
  /** The volumes that were backed up while they had data. */
  const backedUp = new Set<string>();
  return (round, report) => {
    const { before, steps, after } = round;
    for (const step of steps.filter(({ exitCode }) => exitCode === 0)) {
      const hasData = (state: Observation, volume: string): boolean =>
        state.volumes.some(({ name, writes }) => name === volume && writes.length > 0);
      if (step.words[0] === "empty")
        for (const [name, last] of writers) if (last.data?.volume === step.words[1]) damaged.add(name);
      if (isCommand(step, "backup run"))
        for (const { data } of writers.values())
          if (data && hasData(before, data.volume)) backedUp.add(data.volume);
      const [volume = ""] = argumentsOf(step);
      if (isCommand(step, "backup restore") && backedUp.has(volume) && !optionsOf(step).has("snapshot")) {
        const isEmpty = round.started.some(({ data }) => data?.volume === volume && data.found.length === 0);
        report(
          "5-empty-backup-restored",
          isEmpty && `${volume} is empty, although an earlier backup has its data`,
        );
      }
      if (isCommand(step, "down") && !optionsOf(step).has("all-volumes"))
        for (const [name, { data }] of writers)
          if (data && step.checkout.services[keyOf(name)]?.volumes?.startsWith("."))
            report(
              "5-down-removes-mounted-path",
              !hasData(after, data.volume) && `${data.volume} was removed`,
            );
    }
    const isAccepted = steps.some(
      (step) => isCommand(step, "backup restore", "volume adopt") || optionsOf(step).has("mount-add"),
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
      const [from, to] = [last?.data, own].map((each) => (each ? keyOf(each.volume) : "none"));
      const isNamed = steps.some((step) => accepts(step, `data:${from}:${to}`));
      if (expected === undefined || isAccepted || isNamed || damaged.has(name)) continue;
      const isLost = !own?.found.includes(expected);
      report(
        causeOf(round, replica, last),
        isLost && `${name} has started on ${replica.node} without its latest data`,
      );
      // after a change of volume, the service has new data to keep
      if (isLost && (!own || own.volume === last?.data?.volume || !last)) damaged.add(name);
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
