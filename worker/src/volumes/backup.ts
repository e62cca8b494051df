import { createWriteStream, mkdirSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { append } from "@creel/shared";
import type {
  BackUpState,
  BackUpVolume,
  Repository,
  RepositorySnapshot,
} from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { removeSnapshot, takeSnapshot } from "./btrfs.ts";
import { DUMP_FILE, writeDump } from "./dump.ts";
import type { StepContext } from "./environment.ts";
import { whileStill } from "./pause.ts";
import { changedAfter, FILE_TIME_LAG_MS, flush, outputOf } from "./programs.ts";
import { store, Unconfirmed } from "./repository.ts";
import { dataVolume, usersOf, withinRoom } from "./volume.ts";

const SERVICE_LABEL = "com.docker.swarm.service.id";

/** Backs up a volume as it is at one moment: by a snapshot of its file system, else by a dump, else by a pause. */
export function backUpVolume(
  context: StepContext,
  repository: Repository,
  request: BackUpVolume,
): Promise<RepositorySnapshot> {
  return withdrawing(context, repository, async () => {
    const volume = await dataVolume(context, request.as!.volume, request.createdAt);
    return (
      (await bySnapshot(context, repository, request, volume)) ??
      (await byDump(context, repository, request, volume)) ??
      (await byPause(context, repository, request, volume))
    );
  });
}

/** Backs up the managers' state, and the services' images that no registry has. */
export function backUpState(
  context: StepContext,
  repository: Repository,
  { as, images }: BackUpState,
): Promise<RepositorySnapshot> {
  return withdrawing(context, repository, async () => {
    const path = emptyFolder(context);
    writeFileSync(join(path, "cluster.backup"), await context.clusterState(), { mode: 0o600 });
    const own: string[] = [];
    for (const ref of images) if (await context.isOnlyInCluster(ref)) own.push(ref);
    if (own.length > 0)
      await withinRoom(context, (inner) => saveImages(inner, own, join(path, "images.tar")));
    return await store(context, repository, { as: { ...as!, method: "state" }, path, content: true });
  });
}

async function bySnapshot(
  context: StepContext,
  repository: Repository,
  { as }: BackUpVolume,
  volume: Volume,
) {
  try {
    const path = await takeSnapshot(context, volume.mountpoint);
    return path === undefined
      ? path
      : await store(context, repository, { as: { ...as!, method: "snapshot" }, path });
  } finally {
    await removeSnapshot(context);
  }
}

async function byDump(
  context: StepContext,
  repository: Repository,
  { as, dump }: BackUpVolume,
  volume: Volume,
) {
  if (!dump) return undefined;
  const container = (await usersOf(context, volume)).find(
    ({ spec, state }) => spec?.labels[SERVICE_LABEL] === dump.serviceId && state?.status === "running",
  );
  if (!container) return undefined;
  const path = emptyFolder(context);
  context.progress("dumping");
  // not through a pipe: restic takes any end of its input for the end of the dump
  await withinRoom(context, (inner) => writeDump(inner, container.id, dump, join(path, DUMP_FILE)));
  return await store(context, repository, { as: { ...as!, method: "dump" }, path, content: true });
}

async function byPause(context: StepContext, repository: Repository, request: BackUpVolume, volume: Volume) {
  const path = volume.mountpoint;
  const began = context.clock.now() - FILE_TIME_LAG_MS;
  await flush(context, path);
  await store(context, repository, { as: request.as!, path, draft: true });
  return await whileStill(context, volume, request.maxPause, async (inner, { paused, confirm }) => {
    // Two changes within one tick of the clock leave the same times, and restic may have read between them. A chmod that changes
    // no bit has it read these files again.
    await outputOf(inner, [
      "find",
      path,
      "-type",
      "f",
      ...changedAfter(began),
      "-exec",
      "chmod",
      "u+",
      "{}",
      "+",
    ]);
    return await store(inner, repository, {
      as: { ...request.as!, method: paused ? "pause" : "idle" },
      path,
      urgent: true,
      async confirm() {
        await confirm();
        await dataVolume(context, volume.name, request.createdAt);
      },
    });
  });
}

async function saveImages(context: StepContext, refs: string[], path: string): Promise<void> {
  const { engine, signal } = context;
  context.progress("saving images");
  const tags: string[] = [];
  for (const ref of refs) {
    await context.ensureImage(ref, undefined, signal);
    append(tags, (await engine.images.inspect({ ref })).repoTags);
  }
  for await (const { kind } of engine.images.save({ refs: [...refs, ...tags] }, { signal }))
    if (kind?.$case === "socket")
      await pipeline(connect(kind.value), createWriteStream(path, { mode: 0o600 }), { signal }).catch(
        (error: unknown) => Promise.reject(signal.reason ?? error),
      );
  signal.throwIfAborted();
}

/** Leaves no snapshot of a failed backup in the repository. By then no task is paused any more. */
async function withdrawing<T>(
  context: StepContext,
  repository: Repository,
  work: () => Promise<T>,
): Promise<T> {
  try {
    return await work();
  } catch (error) {
    throw error instanceof Unconfirmed ? await error.withdraw(context, repository) : error;
  }
}

function emptyFolder({ tempDir }: StepContext): string {
  const path = join(tempDir, "files");
  mkdirSync(path);
  return path;
}
