// A rollback that leaves a service out produces a mixture of two releases. Its record names those services in place of a commit.
import { isDeepStrictEqual } from "node:util";
import type { Deployment, StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf, deploymentsOf } from "@creel/shared/kinds/deployment";
import type { StoreView } from "../../../../state/store/mod.ts";

type Release = Pick<Deployment, "commit" | "skippedServices">;

/** The commit that a complete record stands for, and the services that belong to another release. */
export function releaseOf(
  view: StoreView,
  deployment: Release & Pick<Deployment, "stack" | "rollbackTo" | "untouched" | "partial">,
  record: StackContent,
): Release {
  const { stack, rollbackTo, untouched, partial, commit } = deployment;
  const history = deploymentsOf(view, stack);
  if (rollbackTo === 0) {
    const applied = partial ? history.findLast(({ state }) => state === "completed") : undefined;
    return { commit, skippedServices: untouched.filter((name) => applied?.skippedServices.includes(name)) };
  }
  const target = history.find(({ number }) => number === rollbackTo);
  // The target has left the history since the request.
  if (!target) return { commit, skippedServices: deployment.skippedServices };
  const wanted = contentOf(view, target.content);
  const isSkipped = (name: string): boolean =>
    target.skippedServices.includes(name) ||
    (untouched.includes(name) && !isDeepStrictEqual(versionIn(record, name), versionIn(wanted, name)));
  const skippedServices = wanted.services.map(({ spec }) => spec.name).filter(isSkipped);
  return { commit: skippedServices.length > 0 ? undefined : target.commit, skippedServices };
}

/** A service's spec without its registry credentials, which may differ in each deployment. */
function versionIn({ services }: StackContent, name: string): object | undefined {
  const spec = services.find((each) => each.spec.name === name)?.spec;
  return spec && { ...spec, task: { ...spec.task, container: { ...spec.task.container, registryAuth: "" } } };
}
