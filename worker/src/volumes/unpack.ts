import { lstatSync, mkdirSync, readdirSync, readFileSync, renameSync, rmdirSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import type { ContainerSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Repository, Unpack } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { pathExists } from "@creel/shared/local-files";
import { removeTree } from "@creel/shared/remove-tree";
import { hasContent } from "../places/content.ts";
import { downloadWal, replayWal } from "./continuous/replay.ts";
import { withDiskReserve } from "./disk-space.ts";
import { DUMP_FILE, removeRestoreContainer, resolveRestoreCommand, restoreDump } from "./dump.ts";
import { permanentError, type StepContext } from "./environment.ts";
import { stagingDirOf } from "./folders.ts";
import { DATA } from "./mirror.ts";
import { flush, outputOf } from "./programs.ts";
import { isResticAtLeast, restic } from "./restic.ts";
import { ensureScratchVolume, requireExchangeable } from "./scratch.ts";
import { STATE_FILE } from "./state.ts";
import { hostDirectoryOf } from "./volume.ts";

/** Fills the operation's scratch volume from a snapshot. restic reads each file again, and compares it with the snapshot. */
export function unpack(outer: StepContext, repository: Repository, request: Unpack): Promise<void> {
  return withDiskReserve(outer, async (context) => {
    const { snapshot, trial } = request;
    const { id, method, base } = snapshot;
    const { replay } = request;
    // restore the data even if a registry is unavailable
    await prefetch(context, request.prefetch).catch(() => {});
    await removeRestoreContainer(context);
    const scratch = await ensureScratchVolume(context, request.volume, { empty: true });
    const isFiles = method !== "dump" && method !== "state";
    // a volume is unpacked next to its scratch directory, so that removing the scratch volume always cleans it up
    const directory = trial ? undefined : await hostDirectoryOf(context, request.volume);
    const isStaged = directory !== undefined;
    const target = isStaged
      ? stagingDirOf(context, directory)
      : join(dirname(scratch.mountpoint), "unpacked");
    if (directory === request.volume && !isFiles)
      throw permanentError(`snapshot ${id.slice(0, 8)} is a dump: restore it into a volume`);
    if (!trial) await requireExchangeable(context, request.volume);
    await removeTree(target);
    // on a new machine, the folders above may be missing
    mkdirSync(dirname(target), { recursive: true });
    mkdirSync(target, { recursive: true, mode: 0o700 });
    const supportsSparse = await isResticAtLeast(context, 15);
    const options = [...(supportsSparse ? ["--sparse"] : []), ...(trial ? ["--no-cache"] : [])];
    context.progress("downloading");
    const args = ["restore", id, "--no-lock", "--verify", "--target", target, ...options];
    // a folder may be on another disk than the volumes
    const [files, wal] = await Promise.allSettled([
      withDiskReserve(context, (inner) => restic(inner, repository, args, { lowPriority: trial }), target),
      base && replay ? downloadWal(context, repository, base, replay, request.tails) : [],
    ]);
    if (files.status === "rejected") throw files.reason;
    if (wal.status === "rejected") throw wal.reason;
    // a directory stored without a mirror has its own name, or that of its symlink's target
    const [only = DATA, ...others] = readdirSync(target);
    const stored = others.length === 0 ? only : DATA;
    const singleFile = method === "dump" ? DUMP_FILE : STATE_FILE;
    const expected = isFiles ? stored : singleFile;
    const path = join(target, expected);
    if (!pathExists(path) || lstatSync(path).isSymbolicLink())
      throw permanentError(`snapshot ${id.slice(0, 8)} has no ${expected}`);
    if (isFiles && !isStaged && !lstatSync(path).isDirectory()) {
      if (!trial) throw permanentError(`${snapshot.volume} is a file: restore it to a path`);
      rmdirSync(scratch.mountpoint);
    }
    const data = isStaged ? join(target, DATA) : scratch.mountpoint;
    if (isFiles) renameSync(path, data);
    if (base && replay)
      await withDiskReserve(
        context,
        (inner) => replayWal(inner, { ...request, base, replay }, { unpacked: target, data }, wal.value),
        target,
      );
    if (method === "state") context.checkState(readFileSync(path));
    if (method === "dump") {
      const dump = resolveRestoreCommand(target, request.dump);
      if (!dump)
        throw permanentError(
          `snapshot ${id.slice(0, 8)} is a dump, and no service of its volume has the label creel.backup.restore`,
        );
      context.progress("running the restore command");
      await restoreDump(context, dump, path, scratch, trial);
      if (!hasContent(scratch.mountpoint))
        throw permanentError(`the restore command has written nothing to ${dump.target}`);
      rmSync(path);
      if (isStaged) await outputOf(context, ["cp", "-aT", "--reflink=auto", scratch.mountpoint, data]);
    }
    if (!trial) await flush(context, target);
  });
}

/** Pulls the images that tasks will need, so that the pulls do not add to their downtime. */
export async function prefetch(context: StepContext, containers: ContainerSpec[]): Promise<void> {
  for (const { image, registryAuth } of containers)
    await context.ensureImage(image, registryAuth, context.signal);
}
