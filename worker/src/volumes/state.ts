// Backs up the managers' state.
import { createWriteStream, mkdirSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { append } from "@creel/shared";
import type { BackUpState, Repository, StepResult } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { withDiskReserve } from "./disk-space.ts";
import type { StepContext } from "./environment.ts";
import { store } from "./repository.ts";

/** The name of the state's file in a snapshot. */
export const STATE_FILE = "cluster.backup";

/** Backs up the cluster state, and the images that may not exist in any registry. */
export async function backUpState(
  context: StepContext,
  repository: Repository,
  { as, images }: BackUpState,
): Promise<Partial<StepResult>> {
  const path = join(context.tempDir, "files");
  mkdirSync(path);
  writeFileSync(join(path, STATE_FILE), await context.clusterState(), { mode: 0o600 });
  const [clusterOnlyImages, unknown]: [string[], string[]] = [[], []];
  for (const ref of images) {
    const isNeeded = await context.mayBeOnlyInCluster(ref);
    if (isNeeded !== false) (isNeeded ? clusterOnlyImages : unknown).push(ref);
  }
  if (clusterOnlyImages.length > 0)
    await withDiskReserve(context, (inner) => saveImages(inner, clusterOnlyImages, join(path, "images.tar")));
  const bytes = readdirSync(path).reduce((sum, name) => sum + statSync(join(path, name)).size, 0);
  const snapshot = await store(context, repository, {
    as: { ...as, method: "state", bytes },
    path,
    isSnapshotRoot: true,
  });
  const message = unknown.length > 0 ? `without ${unknown.join(", ")}, which no responding node has` : "";
  return { snapshots: [snapshot], images: clusterOnlyImages, message };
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
