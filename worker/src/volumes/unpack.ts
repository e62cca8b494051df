import { existsSync, renameSync, rmSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import type { ContainerSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Repository, Unpack } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { DUMP_FILE, readDump, removeRestoreContainer } from "./dump.ts";
import { failure, type StepContext } from "./environment.ts";
import { flush, outputOf } from "./programs.ts";
import { restic } from "./restic.ts";
import { hasContent, scratchFor } from "./scratch.ts";
import { withinRoom } from "./volume.ts";

/** Fills the operation's scratch volume from a snapshot. restic reads each file again, and compares it with the snapshot. */
export function unpack(outer: StepContext, repository: Repository, request: Unpack): Promise<void> {
  return withinRoom(outer, async (context) => {
    const { snapshot, dump, trial } = request;
    const { id, method } = snapshot!;
    // the data is worth having also while a registry is away
    await prefetch(context, request.prefetch).catch(() => {});
    await removeRestoreContainer(context);
    const scratch = await scratchFor(context, request.volume, { empty: true });
    const isFolder = method !== "dump" && method !== "state";
    // beside the volume's folder, so that it goes with the volume whatever happens
    const target = join(dirname(scratch.mountpoint), "unpacked");
    const hasHoles = (await outputOf(context, ["restic", "restore", "--help"])).includes("--sparse");
    const options = [...(hasHoles ? ["--sparse"] : []), ...(trial ? ["--no-cache"] : [])];
    context.progress("downloading");
    await restic(
      context,
      repository,
      ["restore", id, "--no-lock", "--verify", "--target", target, ...options],
      {
        lowPriority: trial,
      },
    );
    const expected = isFolder
      ? basename(scratch.mountpoint)
      : method === "dump"
        ? DUMP_FILE
        : "cluster.backup";
    const path = join(target, expected);
    if (!existsSync(path)) throw failure(`snapshot ${id.slice(0, 8)} has no ${expected}`);
    if (isFolder) renameSync(path, scratch.mountpoint);
    if (method === "dump") {
      if (!dump)
        throw failure(
          `snapshot ${id.slice(0, 8)} is a dump, and no service of its volume has the label creel.backup.restore`,
        );
      context.progress("running the restore command");
      await readDump(context, dump, path, scratch);
      if (!hasContent(scratch)) throw failure(`the restore command has written nothing to ${dump.target}`);
      rmSync(path);
    }
    if (!trial) await flush(context, scratch.mountpoint);
  });
}

/** Fetches the images that tasks will need, so that they do not stand still meanwhile. */
export async function prefetch(context: StepContext, containers: ContainerSpec[]): Promise<void> {
  for (const { image, registryAuth } of containers)
    await context.ensureImage(image, registryAuth, context.signal);
}
