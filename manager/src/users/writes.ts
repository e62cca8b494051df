import { isDeepStrictEqual } from "node:util";
import { invalid } from "@creel/shared";
import { ROLES } from "@creel/shared/api/users";
import { OWNERSHIPS, SERVICE_LIMITS } from "@creel/shared/kinds/owners";
import { USERS } from "@creel/shared/kinds/users";
import { type WriteCheck, writable } from "../control/writes.ts";
import { changedGrants } from "./grants.ts";

/** What the API may store for users, and for what they make. */
export const USER_WRITES: WriteCheck[] = [
  writable(USERS, ({ users }, stored) => {
    const known = new Map(stored?.users.map((user) => [user.name, user]));
    for (const user of users.filter((each) => !isDeepStrictEqual(each, known.get(each.name)))) {
      if (!ROLES.some((role) => role === user.role)) throw invalid(`unknown role "${user.role}"`);
      changedGrants(undefined, user.grants);
    }
    if (new Set(users.map(({ name }) => name)).size < users.length) throw invalid("two users have one name");
  }),
  writable(OWNERSHIPS, ({ id }) => {
    if (!/^[a-z-]+\//.test(id)) throw invalid(`the owner of ${id} names no kind of object`);
  }),
  // any volumes may be limited, also before the service exists
  writable(SERVICE_LIMITS, () => {}),
];
