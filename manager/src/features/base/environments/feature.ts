import type { ManagerFeature } from "../../../feature.ts";
import { checkServiceIsolation } from "./isolation.ts";

/** Isolates an environment's resources from other stacks. */
export const environments = {
  checkService(spec, existing, { view }) {
    checkServiceIsolation(view, spec, existing?.spec);
    return [];
  },
} satisfies ManagerFeature;
