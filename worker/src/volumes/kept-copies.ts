// The node's steps on kept copies that are volumes or host directories. standby/store.ts has those of standby copies.
import { hostname } from "node:os";
import type { KeptCopyStep, Measured } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { headOf } from "@creel/shared/lineage";
import { pathExists } from "@creel/shared/local-files";
import { removeTree } from "@creel/shared/remove-tree";
import { isFolder } from "@creel/shared/volume-mounts";
import { hasContent } from "../places/content.ts";
import { diskUsage } from "./changes.ts";
import { permanentError, type StepContext } from "./environment.ts";
import { readLineage } from "./lineage.ts";
import { changedAfter, outputOf } from "./programs.ts";
import { findVolume, removeUnusedVolume, requireUnused } from "./volume.ts";

/** Returns undefined if the copy no longer exists. */
export async function doKeptCopyStep(
  context: StepContext,
  { action, name }: KeptCopyStep,
): Promise<Measured | undefined> {
  if (isFolder(name) && context.places.absentDiskOf(name))
    throw permanentError(`the disk of ${name} is not mounted on ${hostname()}`);
  const path = isFolder(name) ? name : (await findVolume(context, name))?.mountpoint;
  if (path === undefined || !pathExists(path)) return undefined;
  if (action === "measure") return { ...(await measure(context, path)), isEmpty: !hasContent(path) };
  if (isFolder(name)) {
    await requireUnused(context, { name, mountpoint: path });
    await removeTree(path);
  } else await removeUnusedVolume(context, name);
  context.describeNode();
  return undefined;
}

async function measure(context: StepContext, path: string): Promise<Measured> {
  const [bytes, lineage] = [await diskUsage(context, path), await readLineage(context, path)];
  if (!lineage.isFinal) return { bytes };
  const ancestor = headOf(lineage);
  // renaming the directory changes only its own ctime
  const find = ["find", path, "-mindepth", "1", ...changedAfter(ancestor.time), "-print", "-quit"];
  return (await outputOf(context, find)) === "" ? { bytes, ancestor } : { bytes };
}
