// Tracks which environment a stack belongs to. The cluster stores this, since a checkout may predate its creel.yaml.
import { CreelError } from "@creel/shared";
import type { StackTarget } from "@creel/shared/gen/cluster/v1/procedures.ts";
import type { StackSource } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import type { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { recordOf } from "@creel/shared/kinds/stack-record";
import type { StoreView } from "../../../state/store/mod.ts";

/** Rejects a request for an environment's stack if the name was inferred from a directory, or another environment was named. */
export function checkTarget(view: StoreView, stack: string, target: StackTarget | undefined): void {
  const environment = recordOf(view, stack)?.source?.environment;
  if (!environment || !target) return;
  if (target.inferred) throw new CreelError("environment_not_named", { stack, environment });
  if ((target.environment ?? environment) !== environment)
    throw new CreelError("other_environment", { stack, environment, named: target.environment ?? "" });
}

/** The stack's source after a deployment. A deployment that names no environment keeps the current one. */
export function sourceAfter(
  view: StoreView,
  { stack, record, resetEnvironment }: Deploy,
): StackSource | undefined {
  const [stored, given] = [recordOf(view, stack)?.source, record?.source];
  if (!given) return stored;
  if (given.environment || !stored?.environment || resetEnvironment) return given;
  const { project, environment, sharing } = stored;
  return { ...given, project, environment, sharing };
}
