// Probes only send requests and store their results. The rollout state machine makes the decisions.
import { isDeepStrictEqual } from "node:util";
import { retryOutOfSequence } from "@creel/shared";
import type { Check } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { type Kind, type Stored, write } from "@creel/shared/kind";
import { isStepOver } from "@creel/shared/kinds/deployment";
import type { ControllerContext } from "../../../../orchestration/controllers/controller.ts";
import { portCondition, type TaskRecord } from "../../../../state/store/mod.ts";
import type { ProbeClient } from "./nodes.ts";
import type { PageLoader } from "./page.ts";

/** How often visitors' requests are counted. */
export const TICK_MS = 250;
/**
 * How long errors are tolerated. `startup`: the server may be starting. `usual`: a database may be starting. `immediate`: the
 * errors began with the new version.
 */
export const GRACE_MS = { startup: 60_000, usual: 10_000, immediate: 2_000 };

export interface ProbeContext extends Pick<ControllerContext, "view" | "propose" | "clock"> {
  nodes: ProbeClient;
  pages: PageLoader;
}

/** Whether the step's service is already serving its target version. */
export const isSettled = (step: DeploymentStep): boolean =>
  !isChanging(step) || step.servingSince > 0 || isStepOver(step);

/** Whether the deployment changes the service, unless that waits for the promotion of a canary. */
export const isChanging = ({ changes, awaitsPromotion }: DeploymentStep): boolean =>
  changes && !awaitsPromotion;

/** Whether a task is ready without ever having opened this published port. That causes a warning, and needs no probe. */
export const isUnusedPort = (task: TaskRecord | undefined, { isRoute, port }: Check): boolean =>
  !isRoute && task !== undefined && portCondition(task, port) === "closed";

/** Merges results into the latest version of a record, unless the record now belongs to another deployment. */
export async function report<T extends Stored & { deployment: string }>(
  context: ProbeContext,
  kind: Kind<T>,
  { id, deployment }: T,
  results: Partial<T>,
): Promise<void> {
  await retryOutOfSequence(async () => {
    const stored = context.view().of(kind).get(id);
    if (stored?.deployment !== deployment || isDeepStrictEqual({ ...stored, ...results }, stored)) return;
    await context.propose([write([kind.put({ ...stored, ...results }, stored.meta.version)])]);
  }, Infinity);
}
