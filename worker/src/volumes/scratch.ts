// A restore or a move fills a scratch volume. Its folder becomes that of the real volume only when it is whole.
import { createHash } from "node:crypto";
import { existsSync, statSync } from "node:fs";
import { hostname } from "node:os";
import type { Install, Release, StepResult, Tidy } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { TASK_LABEL } from "@creel/shared/task-template";
import { isFolder, REPLACED_LABEL, SCRATCH_PREFIX } from "@creel/shared/volume-mounts";
import { hasContent } from "../places/content.ts";
import { removeRestoreContainer } from "./dump.ts";
import { failure, type StepContext, type VolumeEnvironment } from "./environment.ts";
import { hasBegunExchange, installFolder, resolved, tidyFolder } from "./folders.ts";
import { mountPointsIn, mountPointWithin } from "./mount-points.ts";
import { changedAfter, outputOf } from "./programs.ts";
import {
  creationTime,
  dataVolume,
  findVolume,
  isActive,
  move,
  removeVolume,
  requireUnused,
  usersOf,
} from "./volume.ts";

/** The label with the name of the volume that a scratch volume is for. */
const FOR = "creel.scratch-for";

/** The operation's scratch volume for a volume; it is created if need be. With `empty`, what it has is removed. */
export async function scratchFor(
  context: StepContext,
  name: string,
  options: { labels?: Record<string, string>; empty?: boolean },
): Promise<Volume> {
  const found = await findVolume(context, scratchName(context, name));
  if (found && !existsSync(found.mountpoint)) throw failure(`volume ${name} is installed already`);
  if (found && !options.empty) return found;
  if (found) await removeVolume(context, found.name);
  return await create(context, scratchName(context, name), { ...options.labels, [FOR]: name });
}

/**
 * Throws unless the content of the volume, folder or file can be exchanged. A mount point in it would go along with the former content,
 * and cover the new one when it is mounted again.
 */
export async function requireExchangeable(context: StepContext, name: string): Promise<void> {
  await context.places.require(name, "restore");
  const place = isFolder(name) ? name : (await findVolume(context, name))?.mountpoint;
  if (place === undefined || !existsSync(place)) return;
  const path = resolved(place);
  // a folder may itself be one: then its entries are exchanged
  const inner =
    isFolder(name) && statSync(path).isDirectory() ? mountPointsIn(path)[0] : mountPointWithin(path);
  if (inner !== undefined)
    throw failure(
      `${name} cannot be replaced while ${inner} is a mount point on ${hostname()}: unmount that, or restore elsewhere with --to and copy the files`,
    );
}

/** Gives volumes the folders of their scratch volumes. Returns when each was created, and where its former content is. */
export async function install(context: StepContext, request: Install): Promise<Partial<StepResult>> {
  const numbers: Record<string, number> = {};
  const kept: Record<string, string> = {};
  const takenBy = (name: string) => (Object.hasOwn(request.take, name) ? request.take[name] : undefined);
  // before any is changed, so that they stay of one moment
  for (const name of request.volumes) {
    await requireTaken(context, name, request.suffix, takenBy(name));
    await requireExchangeable(context, name);
    const place = isFolder(name) ? { name, mountpoint: name } : await findVolume(context, name);
    if (place && request.volumes.length > 1) await requireUnused(context, place);
  }
  for (const name of request.volumes) {
    const taken = takenBy(name);
    // by it, tidy finds the folder
    if (isFolder(name)) await scratchFor(context, name, {});
    const where = isFolder(name)
      ? await installFolder(context, name, request.suffix, taken)
      : await installVolume(context, name, request, taken);
    await context.places.acceptDisk(name);
    if (where !== "") kept[name] = where;
    if (!isFolder(name)) numbers[name] = creationTime(await dataVolume(context, name, 0));
  }
  context.describeNode();
  return { numbers, kept, message: Object.values(kept).join(", ") };
}

const keptNameOf = (name: string, suffix: string): string => `${name.slice(0, 200)}.${suffix}`;

/** Throws if what an undo brings back is gone, unless an earlier attempt has taken it. */
async function requireTaken(
  context: StepContext,
  name: string,
  suffix: string,
  taken: string | undefined,
): Promise<void> {
  if (taken === undefined) return;
  const isThere = isFolder(name)
    ? existsSync(taken) || hasBegunExchange(context, name)
    : (await findVolume(context, taken)) || (await findVolume(context, keptNameOf(name, suffix)));
  if (!isThere) throw failure(`${isFolder(name) ? "" : "volume "}${taken} was removed from ${hostname()}`);
}

/** Returns the volume with its former content, if it had any. */
async function installVolume(
  context: StepContext,
  name: string,
  request: Install,
  taken: string | undefined,
): Promise<string> {
  const keptName = keptNameOf(name, request.suffix);
  const scratch = await findVolume(context, taken ?? scratchName(context, name));
  const isDone = taken !== undefined && !scratch && (await findVolume(context, keptName));
  if (isDone) return keptName;
  if (!scratch)
    throw failure(
      `${taken ? `volume ${taken}` : `the new copy of volume ${name}`} was removed from ${hostname()}`,
    );
  if (existsSync(scratch.mountpoint)) {
    const { [FOR]: _, [REPLACED_LABEL]: __, ...labels } = scratch.labels;
    await create(context, name, { ...request.labels, ...labels });
    const volume = await dataVolume(context, name, 0);
    const keep = hasContent(volume.mountpoint)
      ? await create(context, keptName, { [REPLACED_LABEL]: name })
      : undefined;
    await requireUnused(context, volume);
    await requireUnused(context, scratch);
    context.signal.throwIfAborted();
    // Each replaces an empty folder or none. Between them the volume has none, so that no task can start with it.
    if (keep) move(volume.mountpoint, keep.mountpoint);
    move(scratch.mountpoint, volume.mountpoint);
  }
  if (taken && (await usersOf(context, scratch)).length === 0) await removeVolume(context, taken);
  return (await findVolume(context, keptName)) ? keptName : "";
}

/** Completes the installation that an earlier creeld was in the middle of. */
export async function completeInstalls(environment: Pick<VolumeEnvironment, "engine">): Promise<void> {
  for (const scratch of await scratchVolumes(environment, SCRATCH_PREFIX)) {
    if (isFolder(scratch.labels[FOR]!)) continue;
    const volume = await findVolume(environment, scratch.labels[FOR]!);
    if (volume?.driver === "local" && !existsSync(volume.mountpoint) && existsSync(scratch.mountpoint))
      move(scratch.mountpoint, volume.mountpoint);
  }
}

/** Removes what the operation has left on this node. */
export async function tidy(context: StepContext, { uninstall }: Tidy): Promise<void> {
  await removeRestoreContainer(context);
  await completeInstalls(context);
  for (const scratch of await scratchVolumes(context, `${SCRATCH_PREFIX}${context.operationId}-`)) {
    const name = scratch.labels[FOR]!;
    if (isFolder(name)) await tidyFolder(context, name);
    const volume =
      uninstall.includes(name) && !existsSync(scratch.mountpoint) && (await findVolume(context, name));
    if (volume && (await usersOf(context, volume)).length === 0) await removeVolume(context, name);
    await removeVolume(context, scratch.name);
  }
  context.describeNode();
}

/** Removes volumes whose data has moved, unless something has written to them since. */
export async function release(context: StepContext, { volumes }: Release): Promise<void> {
  for (const { name, fromCreatedAt, copiedAt } of volumes) {
    if (!(await findVolume(context, name))) continue;
    const volume = await dataVolume(context, name, fromCreatedAt);
    const mounted = mountPointWithin(resolved(volume.mountpoint));
    if (mounted !== undefined) throw failure(`${mounted} is a mount point, whose files others may need`);
    const changed = await outputOf(context, [
      "find",
      volume.mountpoint,
      ...changedAfter(copiedAt),
      "-print",
      "-quit",
    ]);
    if (changed !== "") throw failure(`volume ${name} has changed there since it was copied`);
    const users = await usersOf(context, volume);
    const other = users.find((user) => isActive(user) || user.spec?.labels[TASK_LABEL] === undefined);
    if (other) throw failure(`container ${other.name} has volume ${name}`);
    for (const { id } of users) await context.engine.containers.remove({ id, force: false, volumes: true });
    await removeVolume(context, name);
  }
  context.describeNode();
}

function scratchName({ operationId }: StepContext, volume: string): string {
  return `${SCRATCH_PREFIX}${operationId}-${createHash("sha256").update(volume).digest("hex").slice(0, 12)}`;
}

async function scratchVolumes(
  { engine }: Pick<VolumeEnvironment, "engine">,
  prefix: string,
): Promise<Volume[]> {
  const { volumes } = await engine.volumes.list({ sizes: false });
  return volumes.filter(({ name, labels }) => name.startsWith(prefix) && labels[FOR] !== undefined);
}

/** Creates a volume, or returns the one that has the name. */
function create({ engine }: StepContext, name: string, labels: Record<string, string>): Promise<Volume> {
  return engine.volumes.create(Volume.fromPartial({ name, labels }));
}
