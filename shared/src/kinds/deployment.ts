import { createHash } from "node:crypto";
import { CreelError } from "../errors/error.ts";
import {
  Deployment,
  type DeploymentStep,
  ManualChange,
  StackContent,
  type StackService,
  StackValue,
} from "../gen/creel/cluster/v1/stacks.ts";
import { defineKind, type Kind, type Objects, type Stored, type WithMeta } from "./kind.ts";

/** The deployments of stacks: the last ten of each. */
export const DEPLOYMENTS = defineKind("deployment", Deployment);
/** Content-addressed blobs that hold the content of deployments. */
export const STACK_VALUES = defineKind("stack-value", StackValue);
/** The services that users have changed while a deployment was queued or running. */
export const MANUAL_CHANGES = defineKind("manual-change", ManualChange);

interface View {
  of<T extends Stored>(kind: Kind<T>): Objects<T>;
}

/** A stack's deployments, oldest first. */
export function deploymentsOf(view: View, stack: string | undefined): WithMeta<Deployment>[] {
  const all = view.of(DEPLOYMENTS).list();
  return all.filter((each) => each.stack === stack).sort((a, b) => a.number - b.number);
}

/**
 * The newest deployment of each stack. An unfinished deployment takes precedence over later ones that were cancelled in the
 * queue.
 */
export function latestDeployments(view: View): Deployment[] {
  const all = view.of(DEPLOYMENTS).list();
  return [
    ...new Map(
      all
        .sort((a, b) => Number(hasEnded(b)) - Number(hasEnded(a)) || a.number - b.number)
        .map((each) => [each.stack, each]),
    ).values(),
  ];
}

/** Whether the deployment has completed or failed. */
export function hasEnded({ state }: Deployment): boolean {
  return state === "completed" || state === "failed";
}

/** A stack's oldest unfinished deployment; later ones wait for it. */
export function currentDeployment(view: View, stack: string | undefined): Deployment | undefined {
  return deploymentsOf(view, stack).find((each) => !hasEnded(each));
}

/** The services of the current deployment, or else of the last completed one, or else of the last attempt. */
export function deployedServices(view: View, stack: string | undefined): StackService[] {
  const history = deploymentsOf(view, stack);
  const deployment =
    history.find((each) => !hasEnded(each)) ??
    history.findLast(({ state }) => state === "completed") ??
    history.at(-1);
  return contentOf(view, deployment?.content ?? "").services;
}

/**
 * The last completed deployment before the newest. If the newest is a rollback, the search starts from the deployment it
 * restored.
 */
export function previousDeployment(history: Deployment[]): Deployment | undefined {
  const original = (each: Deployment | undefined): Deployment | undefined =>
    each?.rollbackTo && each.state === "completed"
      ? original(history.find(({ number }) => number === each.rollbackTo))
      : each;
  const newest = original(history.at(-1));
  const isOther = (each: Deployment) => newest?.state !== "completed" || each.content !== newest.content;
  return history.findLast(
    (each) => each.number < (newest?.number ?? 0) && each.state === "completed" && isOther(each),
  );
}

/** The deployment that a rollback restores: the given number or, for 0, the predecessor of the running release. */
export function rollbackTarget(view: View, stack: string, number: number): Deployment {
  const history = deploymentsOf(view, stack);
  const begun = history.filter((each) => each.startedAt > 0 || !hasEnded(each));
  const last = begun.at(-1);
  // an incomplete rollback is retried
  const wanted = number || (last?.state !== "completed" && last?.rollbackTo);
  const target = wanted ? history.find((each) => each.number === wanted) : previousDeployment(begun);
  if (!target) {
    const which = wanted ? `deployment ${wanted}` : "earlier deployment that has completed";
    throw new CreelError("no_such_deployment", { stack, which });
  }
  const later = begun.filter((each) => each.number > target.number);
  if (wanted || !later.every((each) => hasLeftNoChange(view, each))) return target;
  // Only the user knows whether the running release is the good one, or the one that the failed deployment was to fix.
  const earlier = previousDeployment(begun.filter((each) => each.number <= target.number));
  const command = `creel stack rollback ${stack}`;
  const lines = [
    `nothing was rolled back: deployment ${last?.number} has failed, so the services of deployment ${target.number} still run`,
    ...(earlier ? [`To restore the release before that: ${command} ${earlier.number}`] : []),
    `To deploy the running release again, without what was added or changed since: ${command} ${target.number}`,
  ];
  throw new CreelError("conflict", { message: lines.join("\n") });
}

/** Whether the deployment failed and left all existing services unchanged, apart from jobs. */
function hasLeftNoChange(view: View, { state, steps, changes, content }: Deployment): boolean {
  const staysUpdated = (name: string): boolean =>
    steps.some((step) => step.service === name && step.attempts > 0 && step.state !== "undone") &&
    changes.some((each) => each.kind === "service" && each.name === name && each.action !== "create");
  const servers = contentOf(view, content).services.filter(
    ({ spec: { mode } }) => mode?.$case !== "replicatedJob" && mode?.$case !== "globalJob",
  );
  return state === "failed" && !servers.some(({ spec }) => staysUpdated(spec.name));
}

/** Wraps data as a content-addressed stack value. */
export function stackValue(stack: string, data: Buffer): StackValue {
  return { id: `${stack}/${createHash("sha256").update(data).digest("hex")}`, meta: undefined, data };
}

/** Encodes a stack's objects as a stack value. */
export function contentValue(stack: string, content: StackContent): StackValue {
  return stackValue(stack, Buffer.from(StackContent.encode(content).finish()));
}

const contents = new WeakMap<StackValue, StackContent>();

/** Decodes the objects in a stack value; empty if the value is missing. The result is cached and must not be mutated. */
export function contentOf(view: View, valueId: string): StackContent {
  const value = view.of(STACK_VALUES).get(valueId);
  if (!value) return StackContent.fromPartial({});
  if (!contents.has(value)) contents.set(value, StackContent.decode(value.data));
  return contents.get(value)!;
}

/** Whether a running deployment has finished with the step. */
export const isStepOver = ({ state }: Pick<DeploymentStep, "state">): boolean =>
  state === "done" || state === "failed" || state === "skipped";
