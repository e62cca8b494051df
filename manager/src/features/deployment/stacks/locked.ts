import { CreelError } from "@creel/shared";
import type { Deploy, Deployment, StackContent, StackService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf } from "@creel/shared/kinds/deployment";
import { specDifferences } from "@creel/shared/spec-differences";
import type { StoreView } from "../../../state/store/mod.ts";
import { targetOf } from "./target.ts";

/** An unchanged file can differ in its exposed ports, which are stored only once the cluster's version allows it. */
const isHint = (field: string): boolean => field.startsWith("Exposed");

/**
 * Returns the services that the caller may not modify, which the deployment must skip. Each must match either its running spec
 * or its spec in the last deployment. Otherwise throws `not_allowed`.
 */
export function unchangedLocked(
  { locked }: Deploy,
  content: StackContent,
  history: Deployment[],
  view: StoreView,
): string[] {
  const last = contentOf(view, history.findLast(({ state }) => state !== "failed")?.content ?? "");
  const specOf = (services: StackService[], name: string) =>
    services.find(({ spec }) => spec?.name === name)?.spec;
  return Object.entries(locked).map(([name, refusal]) => {
    const [wanted, before] = [specOf(content.services, name), specOf(last.services, name)];
    const current = view.serviceByName(name);
    if (wanted && current?.spec?.task) {
      if (before && specDifferences(wanted, before).every(isHint)) return name;
      const { differences } = targetOf(view, wanted, current);
      if (differences.every(isHint)) return name;
    }
    throw CreelError.withText("not_allowed", refusal);
  });
}
