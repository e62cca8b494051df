import { UserDirectory } from "../gen/creel/cluster/v1/users.ts";
import { defineKind, type Kind, type Objects } from "./kind.ts";

/** The cluster's users, in a singleton object that is created with the first user. */
export const USERS: Kind<UserDirectory> = defineKind("users", UserDirectory);

/** The id of the {@link USERS} singleton. */
export const DIRECTORY_ID = "users";

/** The users in a view of the store; undefined if there has never been one. */
export function directoryOf(view: {
  of(kind: Kind<UserDirectory>): Objects<UserDirectory>;
}): UserDirectory | undefined {
  return view.of(USERS).get(DIRECTORY_ID);
}
