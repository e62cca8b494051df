// Writable files that Docker mounts from the node, and of which Creel has the client's copy in a volume.
import { constants, existsSync } from "node:fs";
import { copyFile, readFile, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { UploadedFile } from "@creel/shared/gen/cluster/v1/docker.ts";
import { SENT_SUBPATH } from "@creel/shared/stack";
import { treeDigest } from "@creel/shared/tree-digest";
import { failure, type StepContext } from "../volumes/environment.ts";
import { findVolume } from "../volumes/volume.ts";

/** Throws if Docker's container has written to the file since it was compared with the client's. */
export function requireUnchanged({ path, digest }: UploadedFile): void {
  if (treeDigest(path) !== digest)
    throw failure(`${path} has changed during the migration: set x-creel-kind: data on its mount`);
}

/** Gives Docker Creel's version, if that differs. In a rollback it may be the cause, so it is only saved. Returns warnings. */
export async function returnFile(
  context: StepContext,
  { volume, path }: UploadedFile,
  suffix: string,
  isRollback: boolean,
): Promise<string[]> {
  const mountpoint = (await findVolume(context, volume))?.mountpoint;
  if (!mountpoint || !existsSync(join(mountpoint, SENT_SUBPATH))) return [];
  const data = await readFile(join(mountpoint, SENT_SUBPATH), { flag: constants.O_NOFOLLOW });
  if (data.equals(await readFile(path))) return [];
  if (isRollback) {
    await writeFile(`${path}.creel`, data, { mode: (await stat(path)).mode, flush: true });
    return [`Creel's version of ${path} differs, and is saved as ${path}.creel`];
  }
  if (!existsSync(`${path}.${suffix}`)) await copyFile(path, `${path}.${suffix}`);
  // in place, which keeps its owner and mode
  await writeFile(path, data, { flush: true });
  return [`${path} now has Creel's content. The former one is kept in ${path}.${suffix}`];
}
