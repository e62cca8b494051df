// Finds the files that a Docker container has written outside its volumes.

import { readFile } from "node:fs/promises";
import { dirname } from "node:path";
import type { DockerContainer } from "@creel/shared/gen/cluster/v1/docker.ts";
import { diskUsage } from "../volumes/changes.ts";
import type { StepContext } from "../volumes/environment.ts";
import { isInstalled } from "../volumes/programs.ts";
import type { Docker, InspectedContainer } from "./client.ts";
import { filesBelow } from "./files.ts";

const MAX_NAMED = 4;
const MAX_DEPTH = 32;
/** These paths are copied too, but not listed in the migration plan. */
const TEMPORARY =
  /^\/(tmp|run|var\/(run|tmp|cache|log))(\/|$)|\/(__pycache__|\.cache|docker-init)(\/|$)|\.pid$/;

/** Finds the container's writable layer, and names some of its files. */
export async function surveyLayer(
  context: StepContext,
  docker: Docker,
  inspected: InspectedContainer,
): Promise<Pick<DockerContainer, "layerPath" | "layerBytes" | "writtenFiles">> {
  const upper = await upperDirectory(inspected);
  const changes = await changedPaths(docker, inspected.Id, upper);
  const ignored = new Set([
    ...changes.map((path) => dirname(path)),
    ...(inspected.Mounts ?? []).map(({ Destination }) => Destination),
    ...Object.keys(inspected.HostConfig.Tmpfs ?? {}),
  ]);
  const layerPath = (await canCopyLayers(context)) ? upper : undefined;
  return {
    layerPath: layerPath ?? "",
    layerBytes: layerPath ? await diskUsage(context, layerPath) : 0,
    writtenFiles: changes
      .filter((path) => !ignored.has(path) && !TEMPORARY.test(path))
      .sort()
      .slice(0, MAX_NAMED),
  };
}

/** Prefers walking the upper directory: Docker's `/changes` is slow, since it compares all files with the image. */
async function changedPaths(docker: Docker, id: string, upper: string | undefined): Promise<string[]> {
  if (upper) return await Array.fromAsync(filesBelow(upper, MAX_DEPTH), (path) => path.slice(upper.length));
  const changes = await docker.inspect<{ Path: string }[] | null>(`/containers/${id}/changes`);
  return changes?.map(({ Path }) => Path) ?? [];
}

/** With `metacopy` or `redirect_dir`, which Creel disables, Docker's layer may only reference a file's content. */
async function canCopyLayers({ engine }: StepContext): Promise<boolean> {
  for (const feature of ["metacopy", "redirect_dir"]) {
    // an older kernel lacks the feature
    const value = await readFile(`/sys/module/overlay/parameters/${feature}`, "utf8").catch(() => "N");
    if (value.startsWith("Y")) return false;
  }
  return isInstalled("rsync") && (await engine.engine.info({})).storageDriver.startsWith("overlay");
}

/** With containerd's image store, Docker does not report the directory, so it is known only while the container runs. */
async function upperDirectory({
  Driver,
  GraphDriver,
  State,
}: InspectedContainer): Promise<string | undefined> {
  if (Driver === "overlay2") return GraphDriver?.Data?.UpperDir;
  // the container may have stopped
  const mounts = await readFile(`/proc/${State.Pid}/mounts`, "utf8").catch(() => "");
  return /^\S+ \/ overlay \S*,upperdir=(\/[^,\\ ]+),/m.exec(mounts)?.[1];
}
