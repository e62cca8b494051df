import { isDeepStrictEqual } from "node:util";
import { invalid } from "@creel/shared";
import { OWNERSHIPS, SERVICE_LIMITS } from "@creel/shared/kinds/owners";
import { USERS } from "@creel/shared/kinds/users";
import { type WriteCheck, writable } from "../../../control/writes.ts";
import { checkUser, onlyDeployers } from "./directory.ts";
import { changedGrants } from "./grants.ts";
import { checkNewStacks } from "./names.ts";

const MAX_USERS = 500;

/** Validates the API's writes of users, ownership records and service limits. */
export const USER_WRITES: WriteCheck[] = [
  writable(USERS, ({ users }, stored, { view }) => {
    const known = new Map(stored?.users.map((user) => [user.name, user]));
    for (const user of users.filter((each) => !isDeepStrictEqual(each, known.get(each.name)))) {
      checkUser(user);
      if (changedGrants(undefined, user.grants) && user.role !== "deployer") throw onlyDeployers(user.role);
      checkNewStacks(view, user);
    }
    if (users.length > MAX_USERS) throw invalid(`a cluster can have ${MAX_USERS} users: remove one first`);
    if (new Set(users.map(({ name }) => name)).size < users.length)
      throw invalid("two users have the same name");
  }),
  writable(OWNERSHIPS, ({ id }) => {
    if (!/^[a-z-]+\//.test(id)) throw invalid(`the owner of ${id} names no kind of object`);
  }),
  // No validation: any volume may be restricted, even before the service exists.
  writable(SERVICE_LIMITS, () => {}),
];
