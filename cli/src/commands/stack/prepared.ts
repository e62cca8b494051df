import type { StackMemory } from "@creel/shared/api/stack-records";
import type { DeployBody } from "@creel/shared/api/stacks";
import type { DeployedService } from "../../compose/convert/deployment.ts";
import type { Values } from "../../compose/convert/places.ts";
import type { StackObjects } from "../../compose/existing.ts";
import type { ResolvedPath } from "../../compose/paths/places.ts";
import type { ImageLookups } from "./images.ts";

/** A deployment request that has not been sent yet, with the inputs it was built from. */
export interface PreparedDeployment {
  body: DeployBody;
  services: DeployedService[];
  values: Values;
  places: ResolvedPath[];
  memory: StackMemory;
  lookups: ImageLookups;
  objects: StackObjects;
}
