import type { ManagerFeature } from "../feature.ts";
import { checkVolumeOwners } from "./checks.ts";
import { owners } from "./owners.ts";

/** Users, and what belongs to whose stacks. */
export const users = {
  checkService(spec, _, { view }) {
    checkVolumeOwners(spec, view);
    return [];
  },
  loops: ({ planning }) => (planning ? [] : [{ name: "owners", run: owners() }]),
} satisfies ManagerFeature;
