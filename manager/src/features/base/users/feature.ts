import { USERS } from "@creel/shared/kinds/users";
import type { ManagerFeature } from "../../../feature.ts";
import { userAdmin } from "./admin.ts";
import { checkStackCase, checkVolumeOwners, imageWarnings } from "./checks.ts";
import { owners } from "./owners.ts";
import { USER_WRITES } from "./writes.ts";

/** Users, and the ownership of objects by stacks. */
export const users = {
  writes: USER_WRITES,
  checkService(spec, existing, { view }) {
    checkVolumeOwners(spec, view);
    checkStackCase(spec, existing?.spec, view);
    return imageWarnings(spec, existing?.spec, view);
  },
  loops: ({ isDryRun }) => (isDryRun ? [] : [{ name: "owners", run: owners() }]),
  serve: userAdmin,
  storedTimes: [{ kind: USERS, events: ["ownersSince", "lastRemoval"] }],
} satisfies ManagerFeature;
