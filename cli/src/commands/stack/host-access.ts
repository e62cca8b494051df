import { isolates } from "@creel/shared/dropped-isolation";
import { removeHostAccess } from "@creel/shared/host-access";
import type { DeployedService } from "../../compose/convert/deployment.ts";
import type { Context } from "../../context.ts";
import { ignoreStatus } from "../../error.ts";

const ADVICE = "creel swarm update --host-access=true";

/** Removes the options that the cluster does not allow, and records them as ignored. */
export async function dropHostAccess({ client, warn }: Context, services: DeployedService[]): Promise<void> {
  const removeFrom = ({ Spec }: DeployedService): string[] =>
    removeHostAccess(Spec.TaskTemplate.ContainerSpec);
  if (structuredClone(services).flatMap(removeFrom).length === 0) return;
  // A user who cannot read this setting cannot use these options either, and gets an error from the manager.
  const swarm = await client.call("GET /swarm").catch(ignoreStatus(403));
  if (!swarm || swarm.Spec.ServiceConfig?.AllowHostAccess) return;
  const dropped: string[] = [];
  for (const service of services) {
    const { Runtime: runtime, UsernsMode } = service.Spec.TaskTemplate.ContainerSpec.RunOptions ?? {};
    const values: Record<string, string | null | undefined> = { runtime, userns_mode: UsernsMode };
    for (const key of removeFrom(service)) {
      dropped.push(`${service.Spec.Name}: ${key}`);
      const Warning = `${key === "runtime" ? `${key} ${runtime}` : key} is ignored, because it gives access to the node: run ${ADVICE}, and deploy again`;
      service.Ignored = [...(service.Ignored ?? []), Warning];
      if (isolates(key, values[key] ?? ""))
        service.DroppedIsolation = [...(service.DroppedIsolation ?? []), { Key: key, Warning }];
    }
  }
  warn(`Ignoring options that give access to the nodes (${dropped.join(", ")}): allow them with ${ADVICE}`);
}
