import type { StackMemory } from "@creel/shared/api/stack-records";
import type { DeployBody } from "@creel/shared/api/stacks";
import type { Values } from "../../compose/convert/bind-mounts.ts";
import type { DeployedService } from "../../compose/convert/deployment.ts";
import type { StackObjects } from "../../compose/existing.ts";
import type { ResolvedPath } from "../../compose/paths/resolve.ts";
import type { ImageLookups } from "./images.ts";

/** A deployment request that has not been sent yet, with the inputs it was built from. */
export interface PreparedDeployment {
  body: DeployBody;
  services: DeployedService[];
  values: Values;
  resolvedPaths: ResolvedPath[];
  memory: StackMemory;
  lookups: ImageLookups;
  /** The tags that may have a release which this deployment leaves out. */
  withheld: string[];
  objects: StackObjects;
}
