import type { ManagerFeature } from "../../feature.ts";
import { checkServiceIsolation } from "./isolation.ts";

/** Keeps other stacks from what an environment has. */
export const environments = {
  checkService(spec, existing, { view }) {
    checkServiceIsolation(view, spec, existing?.spec);
    return [];
  },
} satisfies ManagerFeature;
