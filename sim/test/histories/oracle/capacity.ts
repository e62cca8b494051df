// Guarantee 8: a replica that restarts on its node gets its room back.
// Guarantee 9: renaming services never changes whether they fit.
import { isCommand } from "../history.ts";
import type { Observation, Outcome } from "../observation.ts";
import type { Replica } from "../programs.ts";
import { type Checker, canServe, isInStack, nameOf, reservesMemory } from "./facts.ts";

const reservedReplicas = ({ services }: Observation): Replica[] =>
  [...services.values()].flatMap((service) =>
    reservesMemory(service) && canServe(service) ? service.running : [],
  );

export function keptRoom(): Checker {
  /** The node that has lost power in the last round, and what ran before. */
  let outage: { node: string; replicas: Replica[] } | undefined;
  return ({ before, steps: [step, second], after }, report) => {
    const earlier = outage;
    outage = undefined;
    if (!step || second) return;
    const [verb] = step.words;
    if (verb === "power-off") outage = { node: step.actor, replicas: reservedReplicas(before) };
    const isRestart = verb === "kill" || isCommand(step, "service restart");
    const hasRebooted = verb === "power-on" && earlier?.node === step.actor;
    const expected = hasRebooted ? earlier.replicas : isRestart ? reservedReplicas(before) : [];
    const running = reservedReplicas(after);
    for (const { service, number, node } of expected.filter((each) => !running.includes(each)))
      report(
        `8-room-lost-by-${hasRebooted ? "reboot" : "restart"}`,
        !running.some((each) => each.service === service && each.number === number) &&
          `${service}.${number} ran on ${node}, and runs no more`,
      );
  };
}

/** The nodes and the compose file, without the names of its services. */
function needsOf({ nodes }: Observation, { checkout }: Outcome): string {
  const services = Object.values(checkout.services).map((keys) =>
    JSON.stringify({ ...keys, depends_on: checkout.services[keys.depends_on ?? ""]?.image }),
  );
  return JSON.stringify([services.sort(), nodes.map((node) => [nameOf(node), node.Status.State, node.Spec])]);
}

export function renaming(): Checker {
  /** By `needsOf`: whether a deployment to nodes without reservations or data has succeeded. */
  const hasFit = new Map<string, boolean>();
  return ({ before, steps: [step, second] }, report) => {
    if (!step || second || step.words.join(" ") !== "creel up") return;
    const names = [...before.services.keys(), ...before.volumes.map(({ name }) => name)];
    if (names.some(isInStack) || reservedReplicas(before).length > 0) return;
    const [needs, fits] = [needsOf(before, step), step.exitCode === 0];
    const earlier = hasFit.get(needs);
    hasFit.set(needs, fits);
    if (earlier !== undefined)
      report(
        "9-fit-depends-on-names",
        earlier !== fits && `the stack ${fits ? "fits only" : "no longer fits"} with its new names`,
      );
  };
}
