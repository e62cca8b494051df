// Helpers that run a migration's steps on nodes.
import { elapsed, isCreelError, sleep } from "@creel/shared";
import {
  DockerResult,
  type DockerStep,
  type Migration,
  type MigrationPlan,
} from "@creel/shared/gen/cluster/v1/docker.ts";
import type { Step, StepResult } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { Progress, Round, StepIo } from "../../../base/procedures/procedure.ts";
import { runVolumeStep } from "../../../volume-inventory/steps.ts";

/** Long enough to outlast a restart of creeld or dockerd. */
const RETRIES = { forMs: 60_000, pauseMs: 500 };

export type MigrationRound = Round<Migration>;
export type MigrationProgress = Progress<Migration>;

/** The plans of all migrating stacks. */
export const plansOf = (data: Migration): MigrationPlan[] =>
  [data, ...data.connected].map(({ plan }) => plan);

/** Maps each stack's plan. `index` is as in `stacksOf`. */
export function withPlans(
  { plan, connected }: Migration,
  change: (plan: MigrationPlan, index: number) => MigrationPlan,
): Pick<Migration, "plan" | "connected"> {
  return {
    plan: change(plan, 0),
    connected: connected.map((each, i) => ({ ...each, plan: change(each.plan, i + 1) })),
  };
}

/** Runs a step on a node, retrying transient errors. Steps in the same `lane` share scratch volumes and never overlap. */
export async function runOnNode(
  { view, procedure }: MigrationRound,
  { peers, signal, clock }: StepIo,
  nodeId: string,
  kind: Step["kind"],
  lane?: string,
): Promise<StepResult> {
  const node = view.requireNode(nodeId);
  const { createdAt = 0, version = 0 } = procedure.meta ?? {};
  const operationId = lane ? `${procedure.id}-${createdAt.toString(36)}-${lane}` : "";
  for (let failingSince: number | undefined; ; await sleep(clock, RETRIES.pauseMs, signal)) {
    try {
      return await runVolumeStep(peers, node, kind, { operationId, version, signal });
    } catch (error) {
      failingSince ??= elapsed(clock);
      const hasTimedOut = elapsed(clock) > failingSince + RETRIES.forMs;
      if (signal.aborted || hasTimedOut || isCreelError(error, "operation_failed")) throw error;
    }
  }
}

/** Like {@link runOnNode}, for a step that uses the node's dockerd. */
export async function runInDocker(
  round: MigrationRound,
  io: StepIo,
  nodeId: string,
  kind: DockerStep["kind"],
  lane?: string,
): Promise<DockerResult> {
  const { docker } = await runOnNode(round, io, nodeId, { $case: "docker", value: { kind } }, lane);
  return docker ?? DockerResult.fromPartial({});
}

/** Like `Promise.all`, but waits for all promises to settle before it throws. */
export async function settleAllOrThrow<T>(work: Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(work);
  return await Promise.all(work);
}
