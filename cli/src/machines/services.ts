import type { Service } from "@creel/shared/api/services";
import type { Client } from "../rest/client.ts";

/** The services that should run all the time. */
export async function servicesOf(cluster: Client): Promise<Service[]> {
  const all = await cluster.call("GET /services", { query: { status: true } });
  return all.filter(({ Spec }) => Spec.Mode.Replicated || Spec.Mode.Global);
}

/** A service that has fewer running tasks than it had, and should have. */
export function lostTasks(before: Service[], now: Service[]): string | undefined {
  for (const { ID, Spec, ServiceStatus } of now) {
    const had = before.find((each) => each.ID === ID)?.ServiceStatus?.RunningTasks ?? 0;
    if (ServiceStatus && ServiceStatus.RunningTasks < Math.min(had, ServiceStatus.DesiredTasks))
      return `${Spec.Name} has ${ServiceStatus.RunningTasks} of its ${had} tasks: see creel why service ${Spec.Name}`;
  }
  return undefined;
}
