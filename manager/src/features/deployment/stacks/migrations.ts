// Deployment checks related to migrations from and to Docker.

import { conflict } from "@creel/shared";
import type { Procedure } from "@creel/shared/gen/cluster/v1/procedures.ts";
import type { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { DOCKER_ORIGINS, stacksOf } from "@creel/shared/kinds/docker";
import { existsOnAnyNode } from "../../../state/locations/mod.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { runningProcedures } from "../../base/procedures/procedure.ts";

/** The stack's migration from or to Docker. */
export function migrationOf(view: StoreView, stack: string): Procedure | undefined {
  return runningProcedures(view).find(
    ({ migration, subject }) =>
      migration && stacksOf(subject, migration).some((each) => each.stack === stack),
  );
}

/** Rejects a deployment during a migration. */
export function checkNotMigrating(view: StoreView, stack: string): void {
  const { id, step } = migrationOf(view, stack) ?? {};
  if (id !== undefined && step !== "redeploy")
    throw conflict(`stack ${stack} is being migrated from or to Docker: run creel operation wait ${id}`);
}

/** Rejects deploying a stack on the stale volumes that it left behind when it was migrated back to Docker. */
export function checkNotOutdated(view: StoreView, { stack, acceptOutdated }: Deploy): void {
  const origin = view.of(DOCKER_ORIGINS).get(stack);
  if (!origin?.returned || acceptOutdated) return;
  const names = (origin.plan?.volumes ?? [])
    .filter(({ name }) => existsOnAnyNode(view, name))
    .map(({ name }) => name);
  if (names.length === 0) return;
  const lines = [
    `stack ${stack} was migrated back to Docker, so Creel's copy of ${[...new Set(names)].join(", ")} is outdated`,
    "To take over Docker's current data: creel up --from-docker",
    "To start on the outdated copy: creel up --accept-risks",
    "To delete that copy: creel down --volumes",
  ];
  throw conflict(lines.join("\n"));
}
