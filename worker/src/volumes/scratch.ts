// A restore or move first fills a scratch volume. Only when that is complete is it installed: renamed to become the real
// volume.
import { createHash } from "node:crypto";
import { statSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import type { CleanUp, Install, Release, StepResult } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { pathExists } from "@creel/shared/local-files";
import { isFolder, REPLACED_LABEL, SCRATCH_PREFIX } from "@creel/shared/volume-mounts";
import { hasContent } from "../places/content.ts";
import { removeRestoreContainer } from "./dump.ts";
import { permanentError, type StepContext, type VolumeEnvironment } from "./environment.ts";
import {
  cleanUpStaging,
  hasStartedSwap,
  installFolder,
  resolveDataPlace,
  resolved,
  stagingDirOf,
} from "./folders.ts";
import { markAsChosen, readLineage } from "./lineage.ts";
import { DATA } from "./mirror.ts";
import { mountPointsIn, mountPointWithin } from "./mount-points.ts";
import { changedAfter, outputOf } from "./programs.ts";
import {
  creationTime,
  dataVolume,
  findVolume,
  hostDirectoryOf,
  move,
  removeUnusedVolume,
  removeVolume,
  requireUnused,
  requireVolume,
  usersOf,
} from "./volume.ts";

/** The label with the name of the volume that a scratch volume is for. */
const SCRATCH_FOR_LABEL = "creel.scratch-for";

/** Gets or creates the operation's scratch volume for `name`. With `empty`, an existing one is recreated. */
export async function ensureScratchVolume(
  context: StepContext,
  name: string,
  options: { labels?: Record<string, string>; empty?: boolean },
): Promise<Volume> {
  const found = await findVolume(context, scratchName(context, name));
  if (found && !pathExists(found.mountpoint)) throw permanentError(`volume ${name} is installed already`);
  if (found && !options.empty) return found;
  if (found) await removeVolume(context, found.name);
  return await create(context, scratchName(context, name), { ...options.labels, [SCRATCH_FOR_LABEL]: name });
}

/**
 * Throws unless the content of the volume, directory or file can be swapped. A mount point inside it would move with the old
 * content, and hide the new content when it is mounted again.
 */
export async function requireExchangeable(context: StepContext, name: string): Promise<void> {
  await context.places.require(name, "restore");
  const directory = await hostDirectoryOf(context, name);
  const place = directory ?? (await findVolume(context, name))?.mountpoint;
  if (place === undefined || !pathExists(place)) return;
  const path = resolved(place);
  // a host directory may itself be a mount point, in which case its entries are swapped
  const inner = directory && statSync(path).isDirectory() ? mountPointsIn(path)[0] : mountPointWithin(path);
  if (inner !== undefined)
    throw permanentError(
      `${name} cannot be replaced while ${inner} is a mount point on ${hostname()}: unmount that, or restore elsewhere with --to and copy the files`,
    );
}

/** Swaps the scratch data into the volumes. Returns each volume's creation time, and where its previous content is retained. */
export async function install(context: StepContext, request: Install): Promise<Partial<StepResult>> {
  const numbers: Record<string, number> = {};
  const kept: Record<string, string> = {};
  const undoSourceOf = (name: string) => (Object.hasOwn(request.take, name) ? request.take[name] : undefined);
  // check all volumes before changing any, so that they stay consistent with each other
  for (const name of request.volumes) {
    await requireUndoSource(context, name, request.suffix, undoSourceOf(name));
    await requireExchangeable(context, name);
    const directory = await hostDirectoryOf(context, name);
    const place = directory ? { name, mountpoint: directory } : await findVolume(context, name);
    // the swap of a directory does not see the containers that mount it as a volume
    const isBound = directory !== undefined && directory !== name;
    if (place && (isBound || request.volumes.length > 1)) await requireUnused(context, place);
  }
  for (const name of request.volumes) {
    const undoSource = undoSourceOf(name);
    const directory = await hostDirectoryOf(context, name);
    // an empty scratch volume lets the cleanup find the staging directory
    if (directory) await ensureScratchVolume(context, name, {});
    // the lineage of a file or mount point does not move with its content
    const source = directory && (undoSource ?? join(stagingDirOf(context, directory), DATA));
    const lineage = source && pathExists(source) ? await readLineage(context, source) : undefined;
    const where = directory
      ? await installFolder(context, directory, request.suffix, undoSource)
      : await installVolume(context, name, request, undoSource);
    await context.places.accept(name);
    if (!request.isMove)
      await markAsChosen(context, (await resolveDataPlace(context, name, 0)).mountpoint, lineage);
    if (where !== "") kept[name] = where;
    if (!isFolder(name)) numbers[name] = creationTime(await requireVolume(context, name, 0));
  }
  context.describeNode();
  return { numbers, kept, message: Object.values(kept).join(", ") };
}

const keptNameOf = (name: string, suffix: string): string => `${name.slice(0, 200)}.${suffix}`;

/** Throws if the content that an undo should restore is gone, unless an earlier attempt has already installed it. */
async function requireUndoSource(
  context: StepContext,
  name: string,
  suffix: string,
  undoSource: string | undefined,
): Promise<void> {
  if (undoSource === undefined) return;
  const directory = await hostDirectoryOf(context, name);
  const isThere = directory
    ? pathExists(undoSource) || hasStartedSwap(context, directory)
    : (await findVolume(context, undoSource)) || (await findVolume(context, keptNameOf(name, suffix)));
  if (!isThere)
    throw permanentError(`${directory ? "" : "volume "}${undoSource} was removed from ${hostname()}`);
}

/** Returns the name of the volume that retains the previous content; empty if there was none. */
async function installVolume(
  context: StepContext,
  name: string,
  request: Install,
  undoSource: string | undefined,
): Promise<string> {
  const keptName = keptNameOf(name, request.suffix);
  const scratch = await findVolume(context, undoSource ?? scratchName(context, name));
  const isDone = undoSource !== undefined && !scratch && (await findVolume(context, keptName));
  if (isDone) return keptName;
  if (!scratch)
    throw permanentError(
      `${undoSource ? `volume ${undoSource}` : `the new copy of volume ${name}`} was removed from ${hostname()}`,
    );
  if (pathExists(scratch.mountpoint)) {
    const { [SCRATCH_FOR_LABEL]: _, [REPLACED_LABEL]: __, ...labels } = scratch.labels;
    await create(context, name, { ...request.labels, ...labels });
    const volume = await dataVolume(context, name, 0);
    const keep = hasContent(volume.mountpoint)
      ? await create(context, keptName, { [REPLACED_LABEL]: name })
      : undefined;
    await requireUnused(context, volume);
    await requireUnused(context, scratch);
    context.signal.throwIfAborted();
    // Each rename replaces an empty or missing directory. In between, the volume has no directory, so no task can start on it.
    if (keep) move(volume.mountpoint, keep.mountpoint);
    move(scratch.mountpoint, volume.mountpoint);
  }
  if (undoSource && (await usersOf(context, scratch)).length === 0) await removeVolume(context, undoSource);
  return (await findVolume(context, keptName)) ? keptName : "";
}

/** Completes installs that were interrupted when a previous creeld exited. */
export async function completeInstalls(environment: Pick<VolumeEnvironment, "engine">): Promise<void> {
  for (const scratch of await scratchVolumes(environment, SCRATCH_PREFIX)) {
    if (isFolder(scratch.labels[SCRATCH_FOR_LABEL]!)) continue;
    const volume = await findVolume(environment, scratch.labels[SCRATCH_FOR_LABEL]!);
    if (volume?.driver === "local" && !pathExists(volume.mountpoint) && pathExists(scratch.mountpoint))
      move(scratch.mountpoint, volume.mountpoint);
  }
}

/** Deletes the operation's temporary data on this node, and the unused volumes that it installed and `uninstall` lists. */
export async function cleanUpOperation(context: StepContext, { uninstall }: CleanUp): Promise<void> {
  await removeRestoreContainer(context);
  await completeInstalls(context);
  for (const scratch of await scratchVolumes(context, `${SCRATCH_PREFIX}${context.operationId}-`)) {
    const name = scratch.labels[SCRATCH_FOR_LABEL]!;
    const directory = await hostDirectoryOf(context, name);
    if (directory) await cleanUpStaging(context, directory);
    const volume =
      uninstall.includes(name) && !pathExists(scratch.mountpoint) && (await findVolume(context, name));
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
    if (mounted !== undefined)
      throw permanentError(`${mounted} is a mount point, whose files others may need`);
    const changed = await outputOf(context, [
      "find",
      volume.mountpoint,
      ...changedAfter(copiedAt),
      "-print",
      "-quit",
    ]);
    if (changed !== "") throw permanentError(`volume ${name} has changed there since it was copied`);
    await removeUnusedVolume(context, name);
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
  return volumes.filter(
    ({ name, labels }) => name.startsWith(prefix) && labels[SCRATCH_FOR_LABEL] !== undefined,
  );
}

/** Creates a volume, or returns the one that has the name. */
function create({ engine }: StepContext, name: string, labels: Record<string, string>): Promise<Volume> {
  return engine.volumes.create(Volume.fromPartial({ name, labels }));
}
