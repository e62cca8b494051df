import type { ManagerFeature } from "../feature.ts";
import { checkStackCase, checkVolumeOwners, imageWarnings } from "./checks.ts";
import { owners } from "./owners.ts";
import { upgradeUsers } from "./upgrade.ts";

/** Users, and what belongs to whose stacks. */
export const users = {
  checkService(spec, existing, { view }) {
    checkVolumeOwners(spec, view);
    checkStackCase(spec, existing?.spec, view);
    return imageWarnings(spec, existing?.spec, view);
  },
  loops: ({ planning }) =>
    planning
      ? []
      : [
          { name: "owners", run: owners() },
          { name: "upgrade-users", run: upgradeUsers },
        ],
} satisfies ManagerFeature;
