// Turns a standby copy into volumes.
import { mkdirSync, statSync } from "node:fs";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import type { StandbyStep } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { pathExists } from "@creel/shared/local-files";
import { removeTree } from "@creel/shared/remove-tree";
import { isFolder, REPLACED_LABEL } from "@creel/shared/volume-mounts";
import { withDiskReserve } from "../disk-space.ts";
import { permanentError, type StepContext } from "../environment.ts";
import { stagingDirOf } from "../folders.ts";
import { markAsCopyOf } from "../lineage.ts";
import { DATA } from "../mirror.ts";
import { flush, outputOf, runProgram } from "../programs.ts";
import { rsyncLocally } from "../rsync.ts";
import { ensureScratchVolume, requireExchangeable } from "../scratch.ts";
import { hostDirectoryOf, move } from "../volume.ts";
import { completeGeneration } from "./store.ts";

/** Fills a restore's scratch copy. The standby stays as it is in case the restore fails. */
export async function unpackStandby(context: StepContext, step: StandbyStep): Promise<void> {
  const { copy, keptTarget } = step;
  const index = copy.sources.findIndex(({ name }) => name === step.volume);
  const from = join(await completeGeneration(context, copy), String(index), DATA);
  if (!pathExists(from))
    throw permanentError(`the standby copy of ${step.volume} is missing on ${hostname()}`);
  const volume = keptTarget ?? step.volume;
  const isFile = !statSync(from).isDirectory();
  if (isFile && !isFolder(volume)) throw permanentError(`${step.volume} is a file: restore it to a path`);
  await requireExchangeable(context, volume);
  const scratch = await ensureScratchVolume(context, volume, { empty: true });
  const directory = await hostDirectoryOf(context, volume);
  const to = directory ? join(stagingDirOf(context, directory), DATA) : scratch.mountpoint;
  if (directory) {
    await removeTree(dirname(to));
    mkdirSync(dirname(dirname(to)), { recursive: true });
    mkdirSync(dirname(to), { mode: 0o700 });
  }
  const fill = async (inner: StepContext): Promise<void> => {
    if (keptTarget === undefined && (await linkFiles(inner, from, to))) return;
    await outputOf(inner, ["cp", "-aT", "--remove-destination", "--reflink=auto", from, to]);
  };
  await withDiskReserve(context, fill, dirname(to));
  const { lineage } = copy.sources[index] ?? {};
  if (lineage) await markAsCopyOf(context, to, lineage);
  await flush(context, to);
}

/**
 * Fills `to` with hard links, but copies the files that a kept generation may share, as tasks would change them there too.
 * Returns false if `to` is on another file system.
 */
async function linkFiles(context: StepContext, from: string, to: string): Promise<boolean> {
  const list = join(context.tempDir, "shared");
  await outputOf(context, ["find", from, "-type", "f", "-links", "+1", "-fprintf", list, "%P\\0"]);
  const isShared = statSync(list).size > 0;
  if (isShared && !statSync(from).isDirectory()) return false;
  if ((await runProgram(context, ["cp", "-alT", from, to])).code !== 0) return false;
  const options = ["--ignore-times", "--whole-file", "--from0", `--files-from=${list}`];
  if (isShared) await rsyncLocally(context, { volume: from, last: true }, options, from, to);
  return true;
}

/** Turns a copy whose original is gone into ordinary volumes, which only a user removes. */
export async function setAside(context: StepContext, copy: StandbyCopy): Promise<void> {
  const { id, sources } = copy;
  const folder = await completeGeneration(context, copy);
  for (const [i, { name: original }] of sources.entries()) {
    const data = join(folder, String(i), DATA);
    if (!pathExists(data)) continue;
    const name = `${isFolder(original) ? `path${i}` : ""}${original.replace(/[^\w.-]/g, "-").slice(0, 200)}.standby-${id}`;
    const { mountpoint } = await context.engine.volumes.create(
      Volume.fromPartial({ name, labels: { [REPLACED_LABEL]: original } }),
    );
    move(statSync(data).isDirectory() ? data : dirname(data), mountpoint);
  }
  context.describeNode();
}
