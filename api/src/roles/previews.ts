// What a deployer may do with previews. Their limits are the leader's to check.
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { OpenPreview } from "@creel/shared/gen/cluster/v1/previews.ts";
import { previewOf, reservingPrefix } from "@creel/shared/kinds/previews";
import { STACK_LABEL } from "@creel/shared/stack";
import type { Scope } from "./scope.ts";

/** Refuses a prefix unless all its stacks are the deployer's: it keeps them from being anything but previews, and decides what they may copy. */
export function checkPrefix(scope: Scope, { prefix }: OpenPreview): void {
  const pattern = `${prefix}-*`;
  if (!scope.user.stacks.some((given) => given.endsWith("*")) || !scope.hasStack(`${prefix}-`))
    throw scope.refuse(
      `make the previews ${pattern}: they have ${scope.stacksText()}${scope.granted.hint("stack", `'${pattern}'`)}`,
    );
}

/** Refuses a new stack that is named as previews are, and would be without their limits. */
export function checkNotAmongPreviews(scope: Scope, stack: string): void {
  const { view } = scope;
  const prefix = previewOf(view, stack) ? undefined : reservingPrefix(view, stack);
  if (prefix !== undefined && !view.services().some(({ spec }) => spec.labels[STACK_LABEL] === stack))
    throw scope.refuse(
      `make the stack ${stack} other than by creel up --preview: the stacks ${prefix}-* are previews`,
    );
}

/** The same for a single service that is new, or gets another stack's label or none. */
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
