// Helpers for a node's volumes and the containers that use them.
import { renameSync } from "node:fs";
import { hostname } from "node:os";
import { dirname } from "node:path";
import { CreelError, unless } from "@creel/shared";
import { isWithin } from "@creel/shared/data-files";
import { syncDirectory } from "@creel/shared/durable-file";
import type { Container, Mount } from "@creel/shared/gen/engine/v1/container.ts";
import type { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { boundDirectoryOf, classifyPath } from "@creel/shared/mount-kinds";
import { TASK_LABEL } from "@creel/shared/task-template";
import { hostPathOf, isFolder, isNamedVolume } from "@creel/shared/volume-mounts";
import { permanentError, type VolumeEnvironment } from "./environment.ts";

/** The removal of many files takes long. */
const REMOVE_TIMEOUT_MS = 3_600_000;

/** A volume, or a host directory whose `name` is its path. */
export type Place = Pick<Volume, "name" | "mountpoint">;

type WithEngine = Pick<VolumeEnvironment, "engine">;

/** The volume; undefined if the node has none of that name. */
export function findVolume({ engine }: WithEngine, name: string): Promise<Volume | undefined> {
  return engine.volumes.inspect({ name }).catch(unless("no_such_volume"));
}

/** The host path that has the data: the name itself, or the directory of a volume with `o=bind`, unless it is the system's. */
export async function hostDirectoryOf(context: WithEngine, name: string): Promise<string | undefined> {
  if (isFolder(name)) return name;
  const volume = await findVolume(context, name);
  const path = volume && boundDirectoryOf(volume);
  return path && !classifyPath(path).isProtected ? path : undefined;
}

/** Returns the volume; throws unless it was created at `createdAt` (0: any time). */
export async function requireVolume(context: WithEngine, name: string, createdAt: number): Promise<Volume> {
  const volume = await findVolume(context, name);
  if (!volume || (createdAt !== 0 && createdAt !== creationTime(volume)))
    throw permanentError(
      `the data of volume ${name} is missing on ${hostname()}: the volume was removed, or created again`,
    );
  return volume;
}

/** Like {@link requireVolume}, and throws unless it is a plain local volume. */
export async function dataVolume(context: WithEngine, name: string, createdAt: number): Promise<Volume> {
  const volume = await requireVolume(context, name, createdAt);
  if (volume.driver !== "local" || volume.options.device !== undefined)
    throw permanentError(
      `volume ${name} of ${hostname()} is not on its own disk: a driver or a device has its data`,
    );
  return volume;
}

/** In seconds, as the managers record it. */
export function creationTime({ createdNanos }: Volume): number {
  return Number(BigInt(createdNanos) / 1_000_000_000n);
}

/** Removes a volume, if it exists. Fails while a container references it. */
export async function removeVolume({ engine }: WithEngine, name: string): Promise<void> {
  await engine.volumes.remove({ name, force: true }, { timeoutMs: REMOVE_TIMEOUT_MS });
}

/** Removes a volume, and the stopped containers of tasks that mount it. Fails if any other container does. */
export async function removeUnusedVolume(context: WithEngine, name: string): Promise<void> {
  const volume = await findVolume(context, name);
  const users = volume ? await usersOf(context, volume) : [];
  const other = users.find((user) => isActive(user) || user.spec.labels[TASK_LABEL] === undefined);
  if (other) throw new CreelError("volume_in_use", { message: `container ${other.name} has volume ${name}` });
  for (const { id } of users) await context.engine.containers.remove({ id, force: false, volumes: false });
  await removeVolume(context, name);
}

/** The containers that mount the volume, or the folder or a part of it; with `writing`, only those that can change it. */
export async function usersOf({ engine }: WithEngine, place: Place, writing = false): Promise<Container[]> {
  const { containers } = await engine.containers.list({ all: true, labels: {} });
  const paths = [place.mountpoint, ...(isFolder(place.name) ? [place.name] : [])];
  const isOfPlace = (mount: Mount) =>
    (isNamedVolume(mount) && mount.source === place.name) ||
    paths.some((path) => isWithin(path, mount.source) || isWithin(path, hostPathOf(mount) ?? ""));
  return containers.filter(({ spec, mounts }) =>
    [...(spec?.mounts ?? []), ...mounts].some((mount) => isOfPlace(mount) && !(writing && mount.readOnly)),
  );
}

/** Whether the container has processes, or is about to. */
export function isActive({ state }: Container): boolean {
  return ["running", "paused", "restarting"].includes(state?.status ?? "");
}

/** Throws if a container uses the volume now. */
export async function requireUnused(context: WithEngine, volume: Place): Promise<void> {
  const user = (await usersOf(context, volume)).find(isActive);
  if (user)
    throw permanentError(`container ${user.name} on ${hostname()} uses volume ${volume.name}: stop it first`);
}

/** Renames durably, by syncing both parent directories. */
export function move(from: string, to: string): void {
  renameSync(from, to);
  for (const path of [to, from]) syncDirectory(dirname(path));
}
