// Decides which image names belong to a deployer.
import { isCreelError } from "@creel/shared";
import { ListImagesRequest } from "@creel/shared/gen/engine/v1/engine.ts";
import { hasRegistry, isImageId, repositoryOf, withDefaultTag } from "@creel/shared/image-reference";
import { directoryOf } from "@creel/shared/kinds/users";
import { matchesStack } from "@creel/shared/owners";
import type { ApiContext } from "../context.ts";
import type { ImageContext } from "../images/image-digest.ts";
import { claimImage } from "./claims.ts";
import { matchesImage } from "./grants.ts";
import type { Scope } from "./scope.ts";

const REGISTRY_TIMEOUT_MS = 5_000;
const MAX_AUDIT_ENTRIES = 10_000;

/** The dependencies for checking whether a name is unclaimed. */
export type NamesContext = ImageContext & Pick<ApiContext, "audit">;

/** The stack of a repository: by its record, or by a name that no public image has. */
function stackOf({ owners }: Scope, repository: string): string | undefined {
  const [owner, named] = [owners.get("image", repository), owners.names.ofImage(repository)];
  if (owner) return owner.presumed ? undefined : owner.stack;
  return named?.isPrivate && owners.servicesUsing(repository).length === 0 ? named.stack : undefined;
}

/** Whether the repository is known to belong to the user's stacks, or is granted to them. */
export function ownsImage(scope: Scope, ref: string): boolean {
  const repository = repositoryOf(ref);
  return scope.granted.image(repository) || scope.hasStack(stackOf(scope, repository));
}

/**
 * Rejects an image that is named like another stack's builds, or referenced by id, which does not identify
 * its owner.
 */
export function checkImageUse(scope: Scope, ref: string): void {
  if (isImageId(ref)) throw scope.refuse(`name an image by its id, ${ref}: use its name`);
  const repository = repositoryOf(ref);
  // `nginx` and `grafana/grafana` remain public names, even if a stack has the same name
  if (!/^[^/]*_[^/]*$/.test(repository) || scope.granted.image(repository)) return;
  const named = scope.owners.names.ofImage(repository);
  const stack = scope.owners.get("image", repository)?.stack ?? (named?.isPrivate ? named.stack : undefined);
  if (stack && !scope.hasStack(stack))
    throw scope.refuse(
      `use the image ${repository} of the stack ${stack}${scope.granted.hint("image", repository)}`,
    );
}

/**
 * Rejects tagging, pushing or removing a name that the user does not own. An unclaimed name that is derived
 * from their stack's name is claimed for that stack.
 */
export async function claimImageName(scope: Scope, context: NamesContext, ref: string): Promise<void> {
  const repository = repositoryOf(ref);
  if (scope.granted.image(repository)) return;
  const refuse = (cause: string) =>
    scope.refuse(`change the image ${repository}: ${cause}${scope.granted.hint("image", repository)}`);
  const [owner, named] = [scope.owners.get("image", repository), scope.owners.names.ofImage(repository)];
  const stack = owner?.stack ?? named?.stack;
  if (stack === undefined || !scope.hasStack(stack)) {
    const own = scope.user.stacks[0]?.toLowerCase();
    throw refuse(
      stack === undefined
        ? `their images must be named ${own}, ${own}_NAME, ${own}-NAME or ${own}/NAME`
        : stack === ""
          ? "an admin has revoked the name"
          : `it belongs to the stack ${stack}`,
    );
  }
  if (!owner || owner.presumed) {
    const other = scope.owners.servicesUsing(repository).find(({ spec }) => !scope.owns(spec));
    if (other) throw refuse(`the service ${other.spec?.name} runs it`);
    const cause = named?.isPrivate
      ? undefined
      : await whyTaken(scope, context, ref, stack, owner !== undefined);
    if (cause) throw refuse(cause);
  }
  if (!(await claimImage(scope, context.cluster, repository, stack)))
    throw refuse("another stack has just taken it");
}

/** Why an unowned name cannot be claimed. `isDeployed`: the stack ran it before its owner was recorded. */
async function whyTaken(
  scope: Scope,
  context: NamesContext,
  ref: string,
  stack: string,
  isDeployed: boolean,
): Promise<string | undefined> {
  const repository = repositoryOf(ref);
  // Nobody can push to a name without a `/`, so a registry's image of that name belongs to someone else.
  if (isDeployed && repository.includes("/")) return undefined;
  const folders = repository.split("/").slice(hasRegistry(repository) ? 1 : 0, -1);
  const other = folders.find((name) => scope.owners.names.has(name) && !scope.hasStack(name));
  if (other) return `its name is reserved for the stack ${other}`;
  const grantee = directoryOf(scope.view)?.users.find(
    ({ grants, stacks }) =>
      matchesImage(grants?.images ?? [], repository) && !stacks.some((given) => matchesStack(given, stack)),
  );
  if (grantee && !isDeployed) return `it is granted to ${grantee.name}`;
  const conflict = await findImageNameConflict(context, ref, isDeployed);
  return conflict && !(await hasMadeEarlier(scope, context, repository)) ? conflict : undefined;
}

/** Whether the user built or pushed it under a release that recorded no owners. */
async function hasMadeEarlier(
  { user, view }: Scope,
  { audit }: NamesContext,
  repository: string,
): Promise<boolean> {
  // Later entries prove nothing: a build counts as `ok` once it has started, even if its tag is then denied.
  const until = directoryOf(view)?.ownersSince || Number.POSITIVE_INFINITY;
  const { Entries } = await audit.read({ since: 0, user: user.name, limit: MAX_AUDIT_ENTRIES });
  return Entries.some(
    ({ Time, Via, Action, Object: name, Result }) =>
      ["build", "image push"].includes(Action) &&
      Via === "tls" &&
      Result === "ok" &&
      Date.parse(Time) < until &&
      repositoryOf(name) === repository,
  );
}

/** Reports where an image of this name already exists. */
async function findImageNameConflict(
  { cluster, engine, registry }: ImageContext,
  ref: string,
  isDeployed: boolean,
): Promise<string | undefined> {
  const repository = repositoryOf(ref);
  const names = [...new Set([withDefaultTag(ref), withDefaultTag(repository)])];
  const onNodes = await Promise.all(names.map((name) => cluster.findImages(name)));
  const found = onNodes.flatMap((each) => each.found).find(({ pulled }) => pulled || !isDeployed);
  if (found) return `${found.node} has an image of this name that they have not made`;
  if (isDeployed && onNodes.some((each) => each.found.some(({ tagged }) => tagged))) return undefined;
  const [silent] = onNodes.flatMap((each) => each.silent);
  if (silent) return `${silent} did not respond, and may have an image of this name`;
  const { images } = await engine.images.list(ListImagesRequest.fromPartial({}));
  if (
    !isDeployed &&
    images.some(({ repoTags }) => repoTags.some((name) => repositoryOf(name) === repository))
  )
    return "this node has an image of this name that they have not made";
  const isInRegistry = (name: string) =>
    engine.images
      .resolve(
        { ref: name, auth: undefined, registry: registry(), withConfig: false, architectures: [] },
        { timeoutMs: REGISTRY_TIMEOUT_MS },
      )
      .then(
        () => true,
        // an image that the cluster cannot pull cannot be shadowed either; a rate limit, however, is only
        // temporary
        (error: unknown) =>
          isCreelError(error) && error.code !== "registry_rate_limited" ? false : Promise.reject(error),
      );
  return (await Promise.all(names.map(isInRegistry))).includes(true)
    ? "its registry has an image of this name"
    : undefined;
}
