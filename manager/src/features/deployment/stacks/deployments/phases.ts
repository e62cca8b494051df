// The steps of a deployment, in their order.

import { append, type CreelError, maxOf, messageOf } from "@creel/shared";
import { type StackChange, StackContent, StackService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { write } from "@creel/shared/kind";
import { openCanary } from "@creel/shared/kinds/canary";
import { contentValue, deploymentsOf, hasEnded, STACK_VALUES } from "@creel/shared/kinds/deployment";
import { refuseLosses, toLoss } from "@creel/shared/losses";
import { PROGRESS_TIMEOUT_MS } from "../../../../diagnostics/causes/deadline.ts";
import type { Step, StepProgress } from "../../../../workflows/workflow.ts";
import { completeRecord } from "../applied-content.ts";
import { outlineCanary } from "../canary/outline.ts";
import { diffDeployment } from "../changes.ts";
import { lossesAtStart } from "../losses/check.ts";
import { CHANGED_MANUALLY, isChangedManually } from "../manual-changes.ts";
import { avoidedLossWarnings, avoidLosses } from "../rollback/manual.ts";
import { releaseOf } from "../rollback/skipped-services.ts";
import { watchSites } from "../rollout/sites.ts";
import { isDue, type Round, rejectionOf } from "../round.ts";
import { leaveOutJobs } from "../running-jobs.ts";
import { ongoingCrash } from "../unrelated-failures.ts";
import { watchRollbacks } from "./failed-rollbacks.ts";
import { applyDecision, decisionFor, finishDeployment } from "./outcome.ts";
import { prepare, readValue } from "./prepare.ts";
import { preemptsQueue, waitOf } from "./queue.ts";
import { restoreDisplaced } from "./removals.ts";
import { interrupt, rollOut } from "./steps.ts";
import { awaitWakes } from "./wakes.ts";

/** The current step is not stored: each round starts from the first step, and each step returns whether it is complete. */
export function stepsOf({ deployment }: Round): Step<Round>[] {
  const steps = hasEnded(deployment)
    ? [restoreDisplaced, watchRollbacks]
    : [awaitTurn, prepare, awaitWakes, watchSites, rollOut];
  return steps.map((isOver) => ({ advance: (round) => (isOver(round) ? {} : { waiting: "" }) }));
}

function awaitTurn(round: Round): boolean {
  const { view, deployment, isDryRun, requests } = round;
  if (deploymentsOf(view, deployment.stack).find((each) => !hasEnded(each))?.id !== deployment.id) {
    recordWait(round, deployment.changes);
    return false;
  }
  // a dry run of another change promotes no canary
  if (deployment.state !== "queued") return !(isDryRun && openCanary(deployment));
  const isHeld = !isDryRun && requests.checks.some((each) => each.holdDeployment?.(view, deployment.stack));
  return !isHeld && begin(round);
}

/** Ends a deployment if it is cancelled. */
export function cancel(round: Round): StepProgress | undefined {
  const { cancellation, state } = round.deployment;
  if (!cancellation || hasEnded(round.deployment)) return undefined;
  if (state === "queued") finishDeployment(round, cancellation);
  else {
    interrupt(round);
    applyDecision(round, decisionFor(round, "cancelled"), cancellation);
  }
  return {};
}

/** Ends a deployment after the managers have rejected one of its changes. */
export function failOnRejection(round: Round, error: CreelError): StepProgress {
  round.deployment.refused = true;
  applyDecision(round, decisionFor(round, "rejected"), messageOf(error));
  return {};
}

/** Stores what a queued deployment waits for. */
function recordWait({ view, deployment, isDryRun }: Round, changes: StackChange[]): void {
  const wait = isDryRun ? undefined : waitOf(view, deployment, changes);
  if (wait || deployment.wait) deployment.wait = wait;
}

/** Fails a queued deployment that has waited for an earlier deployment's job for longer than its own job timeout. */
function limitWait(round: Round, text: string): void {
  const { view, deployment, now } = round;
  if (deployment.timeout < 0) return;
  const since = maxOf(
    deploymentsOf(view, deployment.stack).map(({ endedAt }) => endedAt),
    deployment.meta?.createdAt ?? now,
  );
  const deadline = since + (deployment.timeout || PROGRESS_TIMEOUT_MS.job);
  if (isDue(round, deadline)) finishDeployment(round, `it timed out in the queue: ${text}`);
}

/**
 * Computes the changes at the head of the queue, completes the record, and saves the current specs for a rollback.
 * Returns false if it cannot start.
 */
function begin(round: Round): boolean {
  const { view, deployment, now } = round;
  if (preemptsQueue(deployment)) append(round.warnings, leaveOutJobs(view, deployment, round.content));
  // The record is stored only once the deployment starts.
  const safe =
    deployment.rollbackTo > 0 ? avoidLosses(view, deployment, round.content) : { content: round.content };
  const { content, ...scope } = {
    ...safe,
    ...completeRecord(view, { ...deployment, ...safe }, safe.content),
  };
  const starting = { ...deployment, ...scope };
  const { changes, steps } = diffDeployment({ view, deployment: starting, content }, (id) =>
    readValue(round, id),
  );
  const manual = changes.find(
    ({ kind, name }) => kind === "service" && isChangedManually(view, deployment, name),
  );
  if (manual) {
    deployment.cancellation = `service ${manual.name} ${CHANGED_MANUALLY}`;
    return false;
  }
  recordWait(round, changes);
  if (deployment.wait) {
    limitWait(round, deployment.wait.text);
    return false;
  }
  if (deployment.canary) {
    const { waiting, ...canary } = outlineCanary(view, deployment.canary, content, changes);
    // a dry run goes on to the end, so that it shows and checks the whole change
    deployment.canary = { ...canary, waiting, promotedAt: canary.promotedAt || (round.isDryRun ? now : 0) };
    if (deployment.canary.promotedAt === 0)
      for (const step of steps)
        step.awaitsPromotion = waiting.some(({ name }) => name === step.service) || undefined;
  }
  deployment.losses = lossesAtStart(view, starting, content);
  const refusal = round.isDryRun ? undefined : rejectionOf(() => refuseLosses(deployment.losses.map(toLoss)));
  if (refusal !== undefined) {
    finishDeployment(round, `the stack has changed since this deployment was queued: ${refusal}`);
    return false;
  }
  for (const step of steps) step.earlierCrash = ongoingCrash(view, view.serviceByName(step.service), now);
  const updated = changes.filter(({ kind, action }) => kind === "service" && action === "update");
  const services = updated.map(({ name }) =>
    StackService.fromPartial({ spec: view.serviceByName(name)!.spec }),
  );
  const before = contentValue(deployment.stack, StackContent.fromPartial({ services }));
  const record = contentValue(deployment.stack, content);
  const values = record.id === deployment.content ? [before] : [before, record];
  round.actions.push(write(values.map((value) => STACK_VALUES.put(value))));
  round.content = content;
  append(round.warnings, avoidedLossWarnings(starting));
  Object.assign(deployment, scope, releaseOf(view, starting, content), {
    content: record.id,
    changes,
    steps,
    before: before.id,
    state: "preparing",
    startedAt: now,
  });
  return true;
}
