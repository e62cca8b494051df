// Migrates writable files that Docker bind-mounts from the node, but that Creel keeps in a volume, uploaded by the client.
import { constants } from "node:fs";
import { copyFile, readFile, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { UploadedFile } from "@creel/shared/gen/cluster/v1/docker.ts";
import { pathExists } from "@creel/shared/local-files";
import { SENT_SUBPATH } from "@creel/shared/stack";
import { treeDigest } from "@creel/shared/tree-digest";
import { permanentError, type StepContext } from "../volumes/environment.ts";
import { findVolume } from "../volumes/volume.ts";

/** Throws if Docker's container has written to the file since it was compared with the client's. */
export function requireUnchanged({ path, digest }: UploadedFile): void {
  if (treeDigest(path) !== digest)
    throw permanentError(`${path} has changed during the migration: set x-creel-kind: data on its mount`);
}

/**
 * Copies Creel's version of a changed file back to Docker's path, and returns warnings. In a rollback the change may have
 * caused the failure, so it is saved beside the original instead.
 */
export async function returnFile(
  context: StepContext,
  { volume, path }: UploadedFile,
  suffix: string,
  isRollback: boolean,
): Promise<string[]> {
  const mountpoint = (await findVolume(context, volume))?.mountpoint;
  if (!mountpoint || !pathExists(join(mountpoint, SENT_SUBPATH))) return [];
  const data = await readFile(join(mountpoint, SENT_SUBPATH), { flag: constants.O_NOFOLLOW });
  if (data.equals(await readFile(path))) return [];
  if (isRollback) {
    await writeFile(`${path}.creel`, data, { mode: (await stat(path)).mode, flush: true });
    return [`Creel's version of ${path} differs, and is saved as ${path}.creel`];
  }
  if (!pathExists(`${path}.${suffix}`)) await copyFile(path, `${path}.${suffix}`);
  // in place, which keeps its owner and mode
  await writeFile(path, data, { flush: true });
  return [`${path} now has Creel's content. The former one is kept in ${path}.${suffix}`];
}
