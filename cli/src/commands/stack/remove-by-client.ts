// Client-side stack removal: the fallback while any manager still runs release 0.4.0.

import type { RemovalPlan, RemoveStackBody } from "@creel/shared/api/procedures";
import { invalid } from "@creel/shared/errors";
import { STACK_LABEL } from "@creel/shared/stack";
import { type Context, forEachName } from "../../context.ts";
import { Exit, hasStatus } from "../../error.ts";
import { polled, until } from "../../live/follow.ts";
import { fetchStackPaths } from "../../rest/stack-paths.ts";
import { fetchStackObjects, findServices } from "./objects.ts";
import { waitForTasks } from "./remove-services.ts";
import { reportHooks, tasksWithHooks } from "./stop-hooks.ts";

/** How long to retry removing a volume that containers still use. */
const IN_USE_TIMEOUT_MS = 60_000;

/** Plans the removal of the volumes that belong to the stack according to its files, services or record, except shared ones. */
export async function planByClient(
  { client }: Context,
  stack: string,
  { DeclaredVolumes, KeptVolumes }: RemoveStackBody,
): Promise<RemovalPlan> {
  const [services, all, paths] = await Promise.all([
    findServices(client, stack, []),
    client.call("GET /creel/volumes"),
    fetchStackPaths(client, stack),
  ]);
  const mounted = services.flatMap(({ Spec: { Mode, TaskTemplate } }) =>
    (TaskTemplate.ContainerSpec.Mounts ?? [])
      .filter(({ VolumeOptions }) => VolumeOptions?.Labels?.[STACK_LABEL] === stack)
      .flatMap(({ Source }) =>
        Array.from({ length: Mode.Replicated?.Replicas || 1 }, (_, i) =>
          Source?.replaceAll("{{.Task.Slot}}", `${i + 1}`),
        ),
      ),
  );
  const own = new Set([
    ...(DeclaredVolumes ?? []),
    ...mounted,
    ...paths.Memory.Paths.map(({ Volume }) => Volume),
  ]);
  const plan: RemovalPlan = { Volumes: [], Warnings: [] };
  for (const volume of all.filter(({ Name, State }) => own.has(Name) && State !== "missing")) {
    const user = volume.Services.find((name) => !services.some(({ Spec }) => Spec.Name === name));
    if (user) plan.Warnings.push(`volume ${volume.Name} stays: service ${user} uses it`);
    else if (KeptVolumes?.includes(volume.Name))
      plan.Warnings.push(`volume ${volume.Name} stays: it is external, or used by another environment`);
    else plan.Volumes.push(volume);
  }
  return plan;
}

/**
 * Returns false if a `pre_stop` hook failed. Volumes are then retained, because the hook may have been meant to save their
 * data.
 */
export async function removeByClient(
  context: Context,
  name: string,
  body: RemoveStackBody,
  detach: boolean,
): Promise<boolean> {
  if (body.Volumes && detach)
    throw invalid("--volumes cannot be combined with --detach until the managers are upgraded");
  const volumes = body.Volumes ? (await planByClient(context, name, body)).Volumes : [];
  if (!(await removeObjects(context, name, detach))) {
    for (const { Name, Node } of volumes)
      context.warn(`volume ${Name} stays: remove it with creel volume rm --node ${Node} ${Name}`);
    return false;
  }
  const byLine = new Map(
    volumes.map((volume) => [`Removing volume ${volume.Name} on ${volume.Node}`, volume]),
  );
  await forEachName(context, [...byLine.keys()], async (line) => {
    context.print(line);
    await removeVolume(context, byLine.get(line)!);
    return undefined;
  });
  return true;
}

async function removeObjects(context: Context, name: string, detach: boolean): Promise<boolean> {
  // Delete the stack's record first, so that no running deployment creates further objects.
  await context.client.call("DELETE /creel/stacks/:name", { params: { name } });
  const { services, secrets, configs, networks } = await fetchStackObjects(context.client, name);
  const objects = [
    ...services.map(({ ID, Spec }) => ({ kind: "service" as const, id: ID, name: Spec.Name })),
    ...secrets.map(({ ID, Spec }) => ({ kind: "secret" as const, id: ID, name: Spec.Name })),
    ...configs.map(({ ID, Spec }) => ({ kind: "config" as const, id: ID, name: Spec.Name })),
    ...networks.map(({ Id, Name }) => ({ kind: "network" as const, id: Id, name: Name })),
  ].sort((a, b) => order(a.kind) - order(b.kind) || a.name.localeCompare(b.name));
  if (objects.length === 0) {
    context.warn(`Nothing found in stack: ${name}`);
    return true;
  }
  const hooked = detach ? [] : await tasksWithHooks(context, name);
  let failed = false;
  for (const object of objects) {
    context.print(`Removing ${object.kind} ${object.name}`);
    try {
      await context.client.call(`DELETE /${object.kind}s/:id`, { params: { id: object.id } });
    } catch (error) {
      if (hasStatus(error, 404)) continue;
      failed = true;
      context.warn(`failed to remove ${object.kind} ${object.name}: ${(error as Error).message}`);
    }
  }
  if (failed) throw new Exit(1);
  if (!detach) await waitForTasks(context, name);
  return await reportHooks(context, hooked);
}

const order = (kind: string) => ["service", "secret", "config", "network"].indexOf(kind);

async function removeVolume(
  { client }: Context,
  { Name, NodeID }: RemovalPlan["Volumes"][number],
): Promise<void> {
  const deadline = Date.now() + IN_USE_TIMEOUT_MS;
  const remove = () =>
    client.call("DELETE /creel/volumes/:name", { params: { name: Name }, query: { node: NodeID } }).then(
      () => true,
      (error: unknown) => {
        if (hasStatus(error, 404)) return true;
        if (hasStatus(error, 409) && Date.now() <= deadline) return false;
        throw error;
      },
    );
  await until(polled(remove), (isGone) => isGone);
}
