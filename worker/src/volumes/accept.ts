import { hostname } from "node:os";
import { isCreelError } from "@creel/shared";
import type { AcceptPlace } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { pathExists } from "@creel/shared/local-files";
import { isFolder } from "@creel/shared/volume-mounts";
import { permanentError, type StepContext } from "./environment.ts";
import { resolved } from "./folders.ts";
import { markAsChosen } from "./lineage.ts";
import { findVolume, hostDirectoryOf, requireUnused } from "./volume.ts";

/** The node's part of `creel volume adopt`. */
export async function acceptPlace(context: StepContext, { name, serviceIds }: AcceptPlace): Promise<void> {
  if (isFolder(name) && !pathExists(name))
    throw permanentError(
      `${name} does not exist on ${hostname()}: copy the data there, or create it to start empty`,
    );
  await context.places.require(name, "read").catch((error: unknown) => {
    if (!isCreelError(error, "place_unavailable")) throw error;
    // A running container would keep writing to the previous disk.
    return requireUnused(context, { name, mountpoint: name });
  });
  await context.places.accept(name, serviceIds);
  const directory = await hostDirectoryOf(context, name);
  const path = directory ? resolved(directory) : (await findVolume(context, name))?.mountpoint;
  if (path && pathExists(path)) await markAsChosen(context, path);
  context.describeNode();
}
