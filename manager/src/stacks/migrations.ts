// What deployments have to know of a migration under way.

import { CreelError } from "@creel/shared";
import type { Procedure } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { runningProcedures } from "../procedures/procedure.ts";
import type { StoreView } from "../store/mod.ts";

/** The stack's migration from or to Docker. */
export function migrationOf(view: StoreView, stack: string): Procedure | undefined {
  return runningProcedures(view).find(({ migration, subject }) => migration && subject === stack);
}

/** Whether the stack's deployment has to wait for its data. */
export function awaitsDocker(view: StoreView, stack: string): boolean {
  const step = migrationOf(view, stack)?.step;
  return step !== undefined && step !== "deploy";
}

/** Refuses a deployment beside a migration. */
export function checkNotMigrating(view: StoreView, stack: string): void {
  const { id, step } = migrationOf(view, stack) ?? {};
  if (id !== undefined && step !== "redeploy")
    throw new CreelError("conflict", {
      message: `stack ${stack} is being migrated from or to Docker: run creel operation wait ${id}`,
    });
}
