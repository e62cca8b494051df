// A restore or a move fills a scratch volume. Its folder becomes that of the real volume only when it is whole.
import { createHash } from "node:crypto";
import { closeSync, existsSync, fsyncSync, opendirSync, openSync, renameSync } from "node:fs";
import { hostname } from "node:os";
import { dirname } from "node:path";
import type { Install, Release, StepResult, Tidy } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { TASK_LABEL } from "@creel/shared/task-template";
import { SCRATCH_PREFIX } from "@creel/shared/volume-mounts";
import { removeRestoreContainer } from "./dump.ts";
import { failure, type StepContext, type VolumeEnvironment } from "./environment.ts";
import { changedAfter, outputOf } from "./programs.ts";
import {
  creationTime,
  dataVolume,
  findVolume,
  isActive,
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

/** Gives volumes the folders of their scratch volumes. Returns when each was created, and where its former content is. */
export async function install(context: StepContext, request: Install): Promise<Partial<StepResult>> {
  const numbers: Record<string, number> = {};
  const kept: string[] = [];
  for (const name of request.volumes) {
    const scratch = await findVolume(context, scratchName(context, name));
    if (!scratch) throw failure(`the new copy of volume ${name} was removed from ${hostname()}`);
    const keptName = `${name.slice(0, 200)}.${request.suffix}`;
    if (existsSync(scratch.mountpoint)) {
      const { [FOR]: _, ...labels } = scratch.labels;
      await create(context, name, { ...request.labels, ...labels });
      const volume = await dataVolume(context, name, 0);
      const keep = hasContent(volume)
        ? await create(context, keptName, { "creel.replaced": name })
        : undefined;
      await requireUnused(context, volume);
      context.signal.throwIfAborted();
      // Each replaces an empty folder or none. Between them the volume has none, so that no task can start with it.
      if (keep) move(volume.mountpoint, keep.mountpoint);
      move(scratch.mountpoint, volume.mountpoint);
    }
    numbers[name] = creationTime(await dataVolume(context, name, 0));
    if (await findVolume(context, keptName)) kept.push(keptName);
  }
  context.describeNode();
  return { numbers, message: kept.join(", ") };
}

/** Completes the installation that an earlier creeld was in the middle of. */
export async function completeInstalls(environment: Pick<VolumeEnvironment, "engine">): Promise<void> {
  for (const scratch of await scratchVolumes(environment, SCRATCH_PREFIX)) {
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

/** Whether the volume has any file. */
export function hasContent({ mountpoint }: Volume): boolean {
  if (!existsSync(mountpoint)) return false;
  const folder = opendirSync(mountpoint);
  try {
    return folder.readSync() !== null;
  } finally {
    folder.closeSync();
  }
}

function move(from: string, to: string): void {
  renameSync(from, to);
  for (const path of [to, from]) {
    const folder = openSync(dirname(path), "r");
    try {
      fsyncSync(folder);
    } finally {
      closeSync(folder);
    }
  }
}
