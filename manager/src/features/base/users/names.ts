// Checks stack names and reassigns image names when a user's access changes.
import { invalid } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Grants, User } from "@creel/shared/gen/cluster/v1/users.ts";
import { repositoryOf } from "@creel/shared/image-reference";
import { OWNERSHIPS } from "@creel/shared/kinds/owners";
import { directoryOf } from "@creel/shared/kinds/users";
import { matchesStack, type OwnersView, ownershipId } from "@creel/shared/owners";
import { STACK_LABEL } from "@creel/shared/stack";

/** Rejects a stack name that differs from another only in case, since their DNS and image names would collide. */
export function checkNewStacks(view: OwnersView, user: Pick<User, "name" | "stacks">): void {
  const users = directoryOf(view)?.users ?? [];
  const deployed = view.services().flatMap(({ spec }) => spec?.labels[STACK_LABEL] ?? []);
  const given = users.flatMap(({ stacks }) => stacks);
  const all = [
    ...deployed,
    ...users.flatMap(({ name, stacks }) => (name === user.name ? [] : stacks)),
    ...user.stacks,
  ];
  const overlap = (a: string, b: string) =>
    matchesStack(a, b.replace("*", "")) || matchesStack(b, a.replace("*", ""));
  for (const stack of user.stacks.filter((each) => !given.includes(each) && !deployed.includes(each))) {
    const collision = all.find(
      (other) => overlap(stack.toLowerCase(), other.toLowerCase()) && !overlap(stack, other),
    );
    if (collision)
      throw invalid(
        `the stack ${stack} differs from ${collision} only in case, which DNS and images ignore: use that name, or another`,
      );
  }
}

/**
 * Revokes unprefixed image names that the user's stacks have claimed, by reassigning them to the admins. Returns the remaining
 * grants to revoke.
 */
export function revokeImageClaims(
  view: OwnersView,
  name: string,
  remove: Grants | undefined,
): { grants: Grants | undefined; writes: ObjectWrite[] } {
  const user = directoryOf(view)?.users.find((each) => each.name === name);
  if (!user || !remove) return { grants: remove, writes: [] };
  const writes: ObjectWrite[] = [];
  const images = [...new Set(remove.images)].filter((image) => {
    const repository = repositoryOf(image);
    const record = view.of(OWNERSHIPS).get(ownershipId("image", repository));
    if (!record || user.grants?.images.includes(repository)) return true;
    const { stack, meta } = record;
    const isClaimed = user.stacks.some((given) => matchesStack(given, stack));
    if (!isClaimed || repository.startsWith(`${stack.toLowerCase()}_`)) return true;
    writes.push(OWNERSHIPS.put({ ...record, stack: "", presumed: false }, meta?.version));
    return false;
  });
  return { grants: { ...remove, images }, writes };
}
