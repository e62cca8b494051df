import type { ServiceVerdict } from "@creel/shared/api/verdicts";
import { currentVerdicts } from "../live/verdicts.ts";
import type { Client } from "../rest/client.ts";

/** The managers' verdicts on the services that should run all the time. */
export async function servicesOf(cluster: Client): Promise<ServiceVerdict[]> {
  return (await currentVerdicts(cluster)).filter(({ Kind }) => Kind === "service");
}

/** Why a node must not be disturbed: it has a member of a service that lacks another one. */
export function neededMember(services: ServiceVerdict[], nodeId: string): string | undefined {
  const needy = services.find(({ MissingMembers }) => MissingMembers?.NodeIDs.includes(nodeId));
  return (
    needy &&
    `it has a member of ${needy.Name}, and ${needy.MissingMembers?.Text}: see creel why service ${needy.Name}`
  );
}

/** A service that is worse off than it was: it had converged and has not again, or has fewer tasks ready. */
export function lostTasks(before: ServiceVerdict[], now: ServiceVerdict[]): string | undefined {
  for (const { ID, Name, State, Ready, Desired, Cause } of now) {
    const was = before.find((each) => each.ID === ID);
    if (!was) continue;
    const advice = `see creel why service ${Name}`;
    if (Ready < Math.min(was.Ready, Desired))
      return `${Name} has ${Ready} of its ${was.Ready} tasks: ${advice}`;
    if (was.State === "converged" && State !== "converged")
      return `${Name} has not converged again${Cause ? ` (${Cause.Text})` : ""}: ${advice}`;
  }
  return undefined;
}
