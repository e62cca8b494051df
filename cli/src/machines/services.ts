import type { ServiceVerdict } from "@creel/shared/api/verdicts";
import { currentVerdicts } from "../live/verdicts.ts";
import type { Client } from "../rest/client.ts";

/** The convergence verdicts of long-running services, excluding jobs. */
export async function servicesOf(cluster: Client): Promise<ServiceVerdict[]> {
  return (await currentVerdicts(cluster)).filter(({ Kind }) => Kind === "service");
}

/** Explains why a node must keep running: it hosts a member of a service that is already missing one. */
export function neededMember(services: ServiceVerdict[], nodeId: string): string | undefined {
  const degraded = services.find(({ MissingMembers }) => MissingMembers?.NodeIDs.includes(nodeId));
  return (
    degraded &&
    `it has a member of ${degraded.Name}, and ${degraded.MissingMembers?.Text}: see creel why service ${degraded.Name}`
  );
}

/** Describes the first service that has regressed since `before`: it has fewer ready tasks, or is no longer converged. */
export function findRegression(before: ServiceVerdict[], now: ServiceVerdict[]): string | undefined {
  for (const { ID, Name, State, Ready, Desired, Cause } of now) {
    const previous = before.find((each) => each.ID === ID);
    if (!previous) continue;
    const advice = `see creel why service ${Name}`;
    if (Ready < Math.min(previous.Ready, Desired))
      return `${Name} has ${Ready} of its ${previous.Ready} tasks: ${advice}`;
    if (previous.State === "converged" && State !== "converged")
      return `${Name} has not converged again${Cause ? ` (${Cause.Text})` : ""}: ${advice}`;
  }
  return undefined;
}
