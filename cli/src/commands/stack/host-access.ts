import { removeHostAccess } from "@creel/shared/host-access";
import type { StackSpecs } from "../../compose/convert/specs.ts";
import type { Context } from "../../context.ts";
import type { DaemonError } from "../../error.ts";

/** Ignores options that the cluster does not allow, with a warning. */
export async function dropHostAccess(
  { client, warn }: Context,
  specs: Pick<StackSpecs, "services">,
): Promise<void> {
  const removeFrom = ({ services }: typeof specs) =>
    services.flatMap(({ Name, TaskTemplate }) =>
      removeHostAccess(TaskTemplate.ContainerSpec).map((key) => `${Name}: ${key}`),
    );
  if (removeFrom(structuredClone(specs)).length === 0) return;
  // those who may not read the setting may not use these options, and are told so
  const swarm = await client
    .call("GET /swarm")
    .catch((error: DaemonError) => (error.status === 403 ? undefined : Promise.reject(error)));
  if (!swarm || swarm.Spec.ServiceConfig?.AllowHostAccess) return;
  warn(
    `Ignoring options that give access to the nodes (${removeFrom(specs).join(", ")}): allow them with creel swarm update --host-access=true`,
  );
}
