import type { StackPaths } from "@creel/shared/api/stacks";
import type { StackObjects } from "../../../compose/existing.ts";
import type { Context } from "../../../context.ts";
import { fetchStackPaths } from "../../../rest/stack-paths.ts";
import { fetchObjects } from "../objects.ts";
import { describeCluster } from "../summary.ts";

/** The requests of the inspect stage that need only the stack's name. */
export interface Prefetched {
  name: string;
  cluster: Promise<string>;
  /** Undefined for a preview, because opening it may wait for the removal of its earlier objects. */
  objects: Promise<StackObjects> | undefined;
  /** Valid only if the stack has no bind mounts. */
  paths: Promise<StackPaths>;
}

/** Starts the requests, so that they can share a round trip with those of the load stage. */
export function prefetch({ client, environment }: Context, name: string): Prefetched {
  const objects = environment?.preview ? undefined : fetchObjects(client, name);
  const paths = fetchStackPaths(client, name);
  const cluster = describeCluster(client);
  // An error is reported when its result is needed.
  void Promise.allSettled([objects, paths, cluster]);
  return { name, cluster, objects, paths };
}
