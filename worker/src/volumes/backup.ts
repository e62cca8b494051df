// Backs up a set of volumes and host directories as one consistency group.

import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "@creel/shared";
import type {
  BackUpVolume,
  BackUpVolumes,
  Repository,
  StepResult,
} from "@creel/shared/gen/cluster/v1/volumes.ts";
import { removeTree } from "@creel/shared/remove-tree";
import { SERVICE_LABEL } from "@creel/shared/task-template";
import { planSnapshots, removeSnapshots, takeSnapshots } from "./btrfs.ts";
import { ConsistencyGroupWriter } from "./consistency-group.ts";
import { copyBase } from "./continuous/base.ts";
import { abortOnLowDisk, LOW_DISK_ERROR, withDiskReserve } from "./disk-space.ts";
import { DUMP_FILE, DUMP_METADATA_FILE, dumpMetadata, writeDump } from "./dump.ts";
import type { StepContext } from "./environment.ts";
import { resolveDataPlace } from "./folders.ts";
import type { Mirror } from "./mirror.ts";
import type { MirrorKeeper } from "./mirror-keeper.ts";
import { isMountPoint } from "./mount-points.ts";
import { whilePaused } from "./pause.ts";
import { changedAfter, FILE_TIME_LAG_MS, flush, outputOf } from "./programs.ts";
import { type Place, usersOf } from "./volume.ts";

/** A volume or folder to back up. */
interface Source extends Place {
  request: BackUpVolume;
}

type Result = Partial<StepResult>;

/** After a longer pause, the result includes advice on avoiding it. */
const LONG_PAUSE_MS = 1_000;

/**
 * Backs up each source with the first method that applies:
 * 1. A base backup, for a database with a WAL stream.
 * 2. A btrfs snapshot, if possible for all remaining sources.
 * 3. The service's dump command.
 * 4. A file copy, with one shared pause of the writers.
 */
export async function backUpVolumes(
  context: StepContext,
  keeper: MirrorKeeper,
  repository: Repository,
  { volumes, keepAll }: BackUpVolumes,
): Promise<Result> {
  const sources: Source[] = [];
  for (const request of volumes) sources.push({ ...(await placeOf(context, request)), request });
  const group = new ConsistencyGroupWriter(context, repository);
  try {
    const notes: string[] = [];
    const others: Source[] = [];
    for (const source of sources)
      if (!(await tryBaseBackup(context, group, source, notes))) others.push(source);
    let result = others.length > 0 ? await trySnapshotBackup(context, group, others) : {};
    if (!result) {
      const rest: Source[] = [];
      for (const source of others) if (!(await tryDumpBackup(context, group, source))) rest.push(source);
      if (rest.length > 0) result = await backUpWithPause(context, keeper, group, rest);
    }
    const message = [result?.message, ...notes].filter(Boolean).join("; ");
    return { ...result, message, snapshots: await group.confirm() };
  } catch (error) {
    if (!keepAll) await group.rollBack();
    throw error;
  }
}

function placeOf(context: StepContext, { as, createdAt }: BackUpVolume): Promise<Place> {
  return resolveDataPlace(context, as?.volume ?? "", createdAt);
}

/** Returns false if no base backup was made. A failure adds a note, and the caller falls back to another method. */
async function tryBaseBackup(
  context: StepContext,
  group: ConsistencyGroupWriter,
  source: Source,
  notes: string[],
): Promise<boolean> {
  const { chain, as } = source.request;
  if (!chain) return false;
  const copied = await copyBase(context, source, chain).catch((error: unknown) => {
    context.signal.throwIfAborted();
    notes.push(`it is not a base backup: ${messageOf(error)}`);
  });
  await copied?.storeIn(group, as);
  return Boolean(copied);
}

/** Returns undefined if btrfs snapshots are not possible. */
async function trySnapshotBackup(
  context: StepContext,
  group: ConsistencyGroupWriter,
  sources: Source[],
): Promise<Result | undefined> {
  const plan = await planSnapshots(
    context,
    sources.map(({ mountpoint }) => mountpoint),
  );
  if (!plan) return undefined;
  await removeSnapshots(context);
  try {
    const time = context.clock.now();
    let isTaken = false;
    const take = async (inner: StepContext) => {
      isTaken = await takeSnapshots(inner, plan);
    };
    let result: Result = {};
    // snapshots of several subvolumes are consistent with each other only if the writers are paused
    if (plan.subvolumes.length > 1) {
      await flush(context, context.dir);
      result = await whilePaused(context, sources, maxPauseOf(sources), take);
    } else await take(context);
    if (!isTaken) return undefined;
    // a snapshot pins the disk space of all data that tasks overwrite meanwhile
    await abortOnLowDisk(context, async (inner) => {
      for (const [i, source] of sources.entries()) {
        const place = { path: plan.paths[i]!, isMountPoint: isMountPoint(source.mountpoint) };
        await group.store(inner, { as: labelled(source, "snapshot"), ...place, time });
      }
    });
    return result;
  } finally {
    await removeSnapshots(context);
  }
}

async function tryDumpBackup(
  context: StepContext,
  group: ConsistencyGroupWriter,
  source: Source,
): Promise<boolean> {
  const { dump } = source.request;
  if (!dump) return false;
  const container = (await usersOf(context, source)).find(
    ({ spec, state }) => spec?.labels[SERVICE_LABEL] === dump.serviceId && state?.status === "running",
  );
  if (!container) return false;
  const path = mkdtempSync(join(context.tempDir, "dump-"));
  context.progress("dumping");
  // not through a pipe: restic would mistake truncated input for a complete dump
  await withDiskReserve(context, (inner) => writeDump(inner, container.id, dump, join(path, DUMP_FILE)));
  writeFileSync(join(path, DUMP_METADATA_FILE), dumpMetadata(dump));
  await group.store(context, { as: labelled(source, "dump"), path, isSnapshotRoot: true });
  await removeTree(path);
  return true;
}

async function backUpWithPause(
  context: StepContext,
  keeper: MirrorKeeper,
  group: ConsistencyGroupWriter,
  sources: Source[],
): Promise<Result> {
  let isFilled = false;
  try {
    return await keeper.using(
      sources.map(({ mountpoint }) => mountpoint),
      (mirrors) =>
        abortOnLowDisk(context, async (spare) => {
          spare.progress("copying");
          await withDiskReserve(spare, async (inner) => {
            for (const mirror of mirrors) await mirror.fill(inner);
          });
          isFilled = true;
          return await backUpFromMirrors(spare, group, sources, mirrors);
        }),
    );
  } catch (error) {
    context.signal.throwIfAborted();
    if (isFilled && error !== LOW_DISK_ERROR) throw error;
    const message = `the pause had to wait for the repository (${messageOf(error)})`;
    const result = await backUpWithoutMirrors(context, group, sources);
    return { ...result, message: result.paused ? message : "" };
  }
}

/** The tasks are paused only while their last changes are copied to the mirrors, which are stored afterwards. */
async function backUpFromMirrors(
  context: StepContext,
  group: ConsistencyGroupWriter,
  sources: Source[],
  mirrors: Mirror[],
): Promise<Result> {
  const time = context.clock.now();
  const pause = await whilePaused(context, sources, maxPauseOf(sources), (paused) =>
    withDiskReserve(paused, async (inner) => {
      for (const mirror of mirrors) await mirror.finish(inner);
    }),
  );
  for (const { request } of sources) await placeOf(context, request);
  try {
    for (const [i, { path }] of mirrors.entries())
      await group.store(context, { as: labelled(sources[i]!, methodOf(pause)), path, time });
  } finally {
    if (context.signal.reason !== LOW_DISK_ERROR) for (const mirror of mirrors) await mirror.keep();
  }
  const advice = "with btrfs or a dump command, there would be none";
  return { ...pause, message: pause.pausedFor > LONG_PAUSE_MS ? advice : "" };
}

/** Fallback without disk space or rsync: uploads a draft while the tasks run, then the changes while they are paused. */
async function backUpWithoutMirrors(
  context: StepContext,
  group: ConsistencyGroupWriter,
  sources: Source[],
): Promise<Result> {
  const began = context.clock.now() - FILE_TIME_LAG_MS;
  for (const source of sources) {
    await flush(context, source.mountpoint);
    await group.storeDraft(labelled(source, ""), source.mountpoint);
  }
  const pause = await whilePaused(context, sources, maxPauseOf(sources), async (inner, paused) => {
    for (const source of sources) {
      // Two changes within one clock tick leave the same timestamps, and restic may have read the file between them. A no-op
      // chmod updates the ctime, so that restic reads these files again.
      const path = source.mountpoint;
      const chmod = ["-exec", "chmod", "u+", "{}", "+"];
      await outputOf(inner, ["find", path, "-type", "f", ...changedAfter(began), ...chmod]);
      await group.store(inner, {
        as: labelled(source, methodOf({ paused })),
        path,
        urgent: true,
        isMountPoint: isMountPoint(path),
      });
    }
  });
  for (const { request } of sources) await placeOf(context, request);
  return pause;
}

const labelled = ({ request }: Source, method: string) => ({ ...request.as, method });
const methodOf = ({ paused }: { paused: boolean }): string => (paused ? "pause" : "idle");
const maxPauseOf = ([first]: Source[]): number => first?.request.maxPause ?? 0;
