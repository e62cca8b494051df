import { createHash } from "node:crypto";
import { Deployment, StackContent, StackValue } from "../gen/creel/cluster/v1/stacks.ts";
import { defineKind, type Kind, type Objects, type Stored, type WithMeta } from "../kind.ts";

/** The deployments of stacks: the last ten of each. */
export const DEPLOYMENTS = defineKind("deployment", Deployment);
/** What deployments consist of, by the digest of its data. */
export const STACK_VALUES = defineKind("stack-value", StackValue);

interface View {
  of<T extends Stored>(kind: Kind<T>): Objects<T>;
}

/** A stack's deployments, oldest first. */
export function deploymentsOf(view: View, stack: string | undefined): WithMeta<Deployment>[] {
  const all = view.of(DEPLOYMENTS).list();
  return all.filter((each) => each.stack === stack).sort((a, b) => a.number - b.number);
}

/** The newest deployment of each stack. */
export function latestDeployments(view: View): Deployment[] {
  const all = view.of(DEPLOYMENTS).list();
  return [...new Map(all.sort((a, b) => a.number - b.number).map((each) => [each.stack, each])).values()];
}

/** Whether the deployment has completed or failed. */
export function hasEnded({ state }: Deployment): boolean {
  return state === "completed" || state === "failed";
}

/** The deployment of a stack that is under way; later ones wait for it. */
export function currentDeployment(view: View, stack: string | undefined): Deployment | undefined {
  return deploymentsOf(view, stack).find((each) => !hasEnded(each));
}

/** The last completed deployment before the newest one. After a rollback, that is one before the deployment it has restored. */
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

/** Data as a value of a stack. */
export function stackValue(stack: string, data: Buffer): StackValue {
  return { id: `${stack}/${createHash("sha256").update(data).digest("hex")}`, meta: undefined, data };
}

/** The objects of a stack as a value. */
export function contentValue(stack: string, content: StackContent): StackValue {
  return stackValue(stack, Buffer.from(StackContent.encode(content).finish()));
}

const contents = new WeakMap<StackValue, StackContent>();

/** The objects in a value; none if there is no such value. The result must not be changed. */
export function contentOf(view: View, valueId: string): StackContent {
  const value = view.of(STACK_VALUES).get(valueId);
  if (!value) return StackContent.fromPartial({});
  if (!contents.has(value)) contents.set(value, StackContent.decode(value.data));
  return contents.get(value)!;
}
