import { posix } from "node:path";
import { CreelError, isCreelError } from "@creel/shared";
import { AdoptSchema, type Volume as DockerVolume, VolumeCreateSchema } from "@creel/shared/api/volumes";
import { anyOf, labelsMatch } from "@creel/shared/filters";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import type { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { TASK_LABEL } from "@creel/shared/task-template";
import { isFolder, REPLACED_LABEL, UNDO_MS, USED_LABEL } from "@creel/shared/volume-mounts";
import type { ApiContext } from "../context.ts";
import { booleanFilter, nameMatches, parseFilters } from "../http/filters.ts";
import { flag, text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { fromNanos } from "../http/time.ts";
import { findNode } from "../map/find.ts";
import { prunePredicate } from "../map/prune-filter.ts";
import { bodyOf } from "../schema/body.ts";

const readCreate = bodyOf(VolumeCreateSchema);
const readAdopt = bodyOf(AdoptSchema);
const ANONYMOUS = "com.docker.volume.anonymous";

export function volumeHandlers(rest: RestTable, context: ApiContext): void {
  const { volumes, containers } = context.engine;
  // evaluated for each volume, as a prune can take minutes
  const needOf = (name: string) => context.cluster.needs().volumes.find((each) => each.name === name);
  // the label protects what a restore has replaced before the leader has recorded it
  const isKeptCopy = ({ name, labels, createdNanos }: Volume): boolean =>
    needOf(name)?.isKept ??
    (Object.hasOwn(labels, REPLACED_LABEL) && Number(createdNanos) / 1e6 + UNDO_MS > context.clock.now());
  const usageTest = async () => {
    const all = (await containers.list({ all: true, labels: {} })).containers;
    return (volume: Volume) =>
      needOf(volume.name) !== undefined || isKeptCopy(volume) || refCountOf(volume, all) > 0;
  };

  rest.add("GET /volumes", "read:volume", async (request) => {
    const filters = parseFilters(text(request.query, "filters"), ["dangling", "driver", "label", "name"]);
    const dangling = booleanFilter(filters, "dangling");
    const isUsed = dangling === undefined ? () => false : await usageTest();
    const listed = await volumes.list({ sizes: false, plugins: true });
    const found = listed.volumes.filter(
      (volume) =>
        anyOf(filters, "driver", (driver) => volume.driver === driver) &&
        nameMatches(filters, "name", volume.name) &&
        labelsMatch(filters, "label", volume.labels) &&
        (dangling === undefined || dangling !== isUsed(volume)),
    );
    return { Volumes: found.map(toVolume), Warnings: listed.warnings.length > 0 ? listed.warnings : null };
  });

  rest.add("POST /volumes/create", "admin:volume", async (request, reply) => {
    const body = readCreate(request.body);
    const volume = await volumes.create({
      name: body.Name ?? "",
      driver: body.Driver ?? "",
      labels: { ...body.Labels, ...(!body.Name && { [ANONYMOUS]: "" }) },
      options: body.DriverOpts ?? {},
      mountpoint: "",
      createdNanos: "0",
      size: -1,
    });
    reply.code(201);
    return toVolume(volume);
  });

  rest.add("GET /volumes/:name", "read:volume", async (request) => {
    return toVolume(await volumes.inspect({ name: request.params.name }));
  });

  rest.add("DELETE /volumes/:name", "admin:volume", async (request, reply) => {
    const { name } = request.params;
    const { sleeper, isKept } = needOf(name) ?? {};
    if (sleeper) {
      const message = `remove ${name}: volume is in use by service ${sleeper}, also while that sleeps: remove the service first, or stop it with creel service scale ${sleeper}=0`;
      throw new CreelError("volume_in_use", { message });
    }
    const remove = () => volumes.remove({ name, force: flag(request.query, "force") });
    const removeWithEndedTasks = async (error: unknown) => {
      if (!isCreelError(error, "volume_in_use") || (needOf(name) && !isKept)) throw error;
      await removeEndedTasks(context, name);
      await remove();
    };
    if (await isLost(context, name))
      await context.cluster.control({ kind: { $case: "forgetLostVolume", value: name } });
    else await remove().catch(removeWithEndedTasks);
    return reply.code(204).send();
  });

  rest.add("POST /creel/volumes/:name/adopt", "deploy:volume", async (request, reply) => {
    const { Node } = readAdopt(request.body);
    const { id: nodeId } = findNode(
      await context.cluster.view({ linearizable: true }),
      Node,
      context.cluster.local().id,
    );
    const { name } = request.params;
    const { features } = await context.cluster.requireManager();
    await features.volumes.adopt(isFolder(name) ? posix.resolve(name) : name, nodeId);
    return reply.code(204).send();
  });

  rest.add("POST /volumes/prune", "admin:volume", async (request) => {
    const filters = parseFilters(text(request.query, "filters"), ["all", "label", "label!"]);
    const all = booleanFilter(filters, "all") ?? false;
    const isWanted = prunePredicate(filters, context.clock.now());
    const isUsed = await usageTest();
    const VolumesDeleted: string[] = [];
    const KeptCopies: string[] = [];
    let SpaceReclaimed = 0;
    for (const volume of (await volumes.list({ sizes: true })).volumes) {
      if (!(all || Object.hasOwn(volume.labels, ANONYMOUS))) continue;
      if (!isWanted(volume.labels, volume.createdNanos)) continue;
      if (isKeptCopy(volume)) KeptCopies.push(volume.name);
      if (isUsed(volume)) continue;
      try {
        await volumes.remove({ name: volume.name, force: false });
        VolumesDeleted.push(volume.name);
        SpaceReclaimed += Math.max(0, volume.size);
      } catch (error) {
        if (!isCreelError(error, "volume_in_use") && !isCreelError(error, "no_such_volume")) throw error;
      }
    }
    context.events.publishLocal("volume", "prune", "", { reclaimed: `${SpaceReclaimed}` });
    return { VolumesDeleted, SpaceReclaimed, ...(KeptCopies.length > 0 && { KeptCopies }) };
  });
}

/** Removes the stopped containers of tasks that mount the volume, if nothing else does. */
async function removeEndedTasks({ engine }: ApiContext, name: string): Promise<void> {
  const { containers } = await engine.containers.list({ all: true, labels: {} });
  const users = containers.filter(({ mounts }) => mounts.some((mount) => mount.volumeName === name));
  if (!users.every(({ spec, state }) => TASK_LABEL in spec.labels && state.status === "exited")) return;
  for (const { id } of users) await engine.containers.remove({ id, force: false, volumes: false });
}

/**
 * Maps each volume with service data to the name of a service that mounts it and may sleep, if there is one.
 */
export function neededVolumes({ cluster }: ApiContext): Map<string, string> {
  return new Map(cluster.needs().volumes.map(({ name, sleeper }) => [name, sleeper]));
}

/** How many containers mount the volume. */
export function refCountOf(volume: Volume, containers: readonly { mounts: readonly Mount[] }[]): number {
  const isThis = (mount: Mount) => mount.type === "volume" && mount.volumeName === volume.name;
  return containers.filter(({ mounts }) => mounts.some(isThis)).length;
}

/** A volume in Docker's format. */
export function toVolume(volume: Volume): DockerVolume {
  const { [USED_LABEL]: _, ...labels } = volume.labels;
  return {
    CreatedAt: fromNanos(volume.createdNanos),
    Driver: volume.driver || "local",
    Labels: Object.keys(labels).length > 0 ? labels : null,
    Mountpoint: volume.mountpoint,
    Name: volume.name,
    Options: Object.keys(volume.options).length > 0 ? volume.options : null,
    Scope: volume.scope ?? "local",
    ...(volume.status !== undefined && { Status: JSON.parse(volume.status) }),
  };
}

/** Whether the name stands for a volume on a removed node. A volume of this node comes first, and needs no manager. */
async function isLost({ cluster, engine }: ApiContext, name: string): Promise<boolean> {
  const { isManager, state } = cluster.local();
  if (!isManager || state !== "active") return false;
  try {
    await engine.volumes.inspect({ name });
    return false;
  } catch (error) {
    if (!isCreelError(error, "no_such_volume")) return false;
  }
  const view = await cluster.view();
  return view.volume(name)?.copies.some(({ nodeId }) => !view.node(nodeId)) ?? false;
}
