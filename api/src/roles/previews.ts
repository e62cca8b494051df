// A deployer's permissions for previews. The leader enforces their limits.
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { OpenPreview } from "@creel/shared/gen/cluster/v1/previews.ts";
import { previewOf, reservingPrefix } from "@creel/shared/kinds/previews";
import { STACK_LABEL } from "@creel/shared/stack";
import type { Scope } from "./scope.ts";

/**
 * Rejects a prefix unless all stacks under it belong to the deployer, since the prefix restricts them to
 * being previews, and determines what they may copy.
 */
export function checkPrefix(scope: Scope, { prefix }: OpenPreview): void {
  const pattern = `${prefix}-*`;
  if (!scope.user.stacks.some((given) => given.endsWith("*")) || !scope.hasStack(`${prefix}-`))
    throw scope.refuse(
      `make the previews ${pattern}: they have ${scope.stacksText()}${scope.granted.hint("stack", `'${pattern}'`)}`,
    );
}

/** Rejects a new stack that is named like a preview, and would thus bypass the preview limits. */
export function checkNotAmongPreviews(scope: Scope, stack: string): void {
  const { view } = scope;
  const prefix = previewOf(view, stack) ? undefined : reservingPrefix(view, stack);
  if (prefix !== undefined && !view.services().some(({ spec }) => spec.labels[STACK_LABEL] === stack))
    throw scope.refuse(
      `make the stack ${stack} other than by creel up --preview: the stacks ${prefix}-* are previews`,
    );
}

/** The same check for a single service that is new, or whose stack label is changed or removed. */
export function checkServiceAmongPreviews(
  scope: Scope,
  spec: ServiceSpec | undefined,
  existing?: ServiceSpec,
): void {
  const label = spec?.labels[STACK_LABEL];
  if (!spec || (existing && existing.labels[STACK_LABEL] === label)) return;
  const stack = label ?? scope.stackOfName(spec.name);
  if (label === undefined && previewOf(scope.view, stack))
    throw scope.refuse(
      `have the service ${spec.name} without the label ${STACK_LABEL}=${stack}: that is a preview`,
    );
  if (stack !== undefined) checkNotAmongPreviews(scope, stack);
}
