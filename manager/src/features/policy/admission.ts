import { isDeepStrictEqual } from "node:util";
import { invalid } from "@creel/shared";
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Issue, policyOf, sectionLabels } from "@creel/shared/policy";

/** Rejects a spec with a new label error. A service may keep, or roll back to, labels that an earlier release accepted. */
export function admit(spec: ServiceSpec, existing?: Partial<Pick<Service, "spec" | "previousSpec">>): void {
  const earlier = [existing?.spec, existing?.previousSpec].filter((each) => each !== undefined);
  const isRefused = ({ kind, section }: Issue): boolean => {
    if (!section || (kind !== "error" && kind !== "conflict")) return false;
    return !earlier.some(
      (old) =>
        isDeepStrictEqual(sectionLabels(old, section), sectionLabels(spec, section)) &&
        (kind === "conflict" || policyOf(old).issues.some((issue) => issue.section === section)),
    );
  };
  const refused = policyOf(spec).issues.find(isRefused);
  if (refused) throw invalid(refused.text);
}
