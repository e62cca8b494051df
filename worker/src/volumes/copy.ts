// The receiving side of a volume move.

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalCopy } from "@creel/shared/gen/cluster/v1/docker.ts";
import type { Copy, Offered } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { removeTree } from "@creel/shared/remove-tree";
import { changesOf } from "./changes.ts";
import { requireDiskSpace, withDiskReserve } from "./disk-space.ts";
import type { StepContext } from "./environment.ts";
import { resolveDataPlace, stagingDirOf } from "./folders.ts";
import { DATA } from "./mirror.ts";
import { patchFile } from "./patch.ts";
import { flush, outputOf, requireProgram, splitAtNul } from "./programs.ts";
import { rsync, rsyncLocally } from "./rsync.ts";
import { ensureScratchVolume, requireExchangeable } from "./scratch.ts";
import { prefetch } from "./unpack.ts";
import { dataVolume, findVolume, hostDirectoryOf, requireUnused } from "./volume.ts";

/** Runs one copy pass from another node's volume into the operation's scratch volume, and syncs it to disk. */
export function copy(outer: StepContext, request: Copy): Promise<void> {
  return withDiskReserve(outer, async (context) => {
    const { bytes, labels } = request.offered;
    requireProgram("rsync");
    const { mountpoint } = await ensureScratchVolume(context, request.volume, {
      labels,
      empty: request.first,
    });
    if (request.first) {
      if (await findVolume(context, request.volume))
        await requireUnused(context, await dataVolume(context, request.volume, 0));
      requireDiskSpace(context.dir, bytes);
      await prefetch(context, request.prefetch);
    }
    await applyChanges(context, request.offered, mountpoint, (options) =>
      rsync(context, request, options, mountpoint),
    );
  });
}

/** Like {@link copy}, from a local volume or directory. Returns the start time of the pass. */
export async function copyLocally(outer: StepContext, request: LocalCopy): Promise<number> {
  const { from, to, labels, last } = request;
  const first = request.changedSince === 0;
  requireProgram("rsync");
  const source = await resolveDataPlace(outer, from, 0);
  if (last) await requireUnused(outer, source);
  if (first) await requireExchangeable(outer, to);
  const scratch = await ensureScratchVolume(outer, to, { labels, empty: first });
  const directory = await hostDirectoryOf(outer, to);
  const target = directory ? join(stagingDirOf(outer, directory), DATA) : scratch.mountpoint;
  if (first && directory) await removeTree(target);
  mkdirSync(target, { recursive: true, mode: 0o700 });
  const changes = await changesOf(outer, source.mountpoint, request);
  requireDiskSpace(target, changes.bytes);
  const pass = async (context: StepContext): Promise<void> => {
    let rest = "";
    for (const name of splitAtNul(changes.changed))
      if (!/^[ -~]+$/.test(name) || !(await patchFile(context, source.mountpoint, target, name)))
        rest += `${name}\0`;
    await applyChanges(context, { ...changes, changed: Buffer.from(rest, "latin1") }, target, (options) =>
      rsyncLocally(context, { volume: from, last }, options, source.mountpoint, target),
    );
  };
  await withDiskReserve(outer, pass, target);
  return changes.at;
}

/** Runs the rsync passes that bring a folder up to date, and writes it to the disk. */
export async function applyChanges(
  context: StepContext,
  { changed, allChanged }: Offered,
  to: string,
  run: (options: string[]) => Promise<void>,
): Promise<void> {
  const pass = async (options: string[]): Promise<void> => {
    // An in-place update would also change a file's other hard links, which may be separate files in the source by now.
    const linked = await outputOf(context, ["find", to, "-type", "f", "-links", "+1", "-print", "-quit"]);
    await run([...options, ...(linked ? [] : ["--inplace"])]);
  };
  // Size and mtime miss some changes: two may fall into one clock tick, and programs reset timestamps.
  if (changed.length > 0) {
    const list = join(context.tempDir, "changed");
    writeFileSync(list, changed);
    await pass(["--ignore-times", "--from0", `--files-from=${list}`, "--ignore-missing-args"]);
  }
  await pass(["--delete", ...(allChanged ? ["--ignore-times"] : [])]);
  await flush(context, to);
}
