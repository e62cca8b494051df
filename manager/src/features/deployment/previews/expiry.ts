import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Preview } from "@creel/shared/gen/cluster/v1/previews.ts";
import { write } from "@creel/shared/kind";
import { contentOf, currentDeployment, DEPLOYMENTS, deploymentsOf } from "@creel/shared/kinds/deployment";
import { expiryOf, PREVIEWS } from "@creel/shared/kinds/previews";
import { pinnedImages } from "@creel/shared/stack";
import type { Loop } from "../../../orchestration/loops/mod.ts";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";

/** How long a running deployment postpones the expiry. */
const DEPLOYMENT_MS = 3_600_000;
/** A timer cannot wait for weeks. */
const LONGEST_WAIT_MS = 86_400_000;

/** Begins the removal of previews that have expired. */
export const previewExpiry: Loop = (view, _changed, { now }) => {
  const actions: Action[] = [];
  let wakeAt = Number.POSITIVE_INFINITY;
  for (const preview of view.list(PREVIEWS)) {
    if (preview.state === "removing") continue;
    let due = expiryOf(view, preview);
    if (due <= now && currentDeployment(view, preview.id)) due += DEPLOYMENT_MS;
    // This round only marks the preview, so nothing is deleted if a concurrent renewal wins.
    if (due <= now) actions.push(beginRemoval(view, preview));
    else wakeAt = Math.min(wakeAt, due, now + LONGEST_WAIT_MS);
  }
  return { actions, wakeAt };
};

/** Marks the preview for removal and deletes its deployments, recording its images while they are still known. */
export function beginRemoval(view: StoreView, preview: Preview): Action {
  const images = imagesOf(view, (stack) => stack === preview.id);
  const nodes = Object.fromEntries(view.nodes().map(({ id }) => [id, ""]));
  return write([
    PREVIEWS.put({ ...preview, state: "removing", images, nodes }, preview.meta?.version),
    ...deploymentsOf(view, preview.id).map(({ id }) => DEPLOYMENTS.remove(id)),
  ]);
}

/** The digest-pinned images in the services and deployment history of the matching stacks. */
export function imagesOf(view: StoreView, matches: (stack: string | undefined) => boolean): string[] {
  const specs: (ServiceSpec | undefined)[] = [
    ...view.services().flatMap((each) => (matches(stackOf(each)) ? [each.spec, each.previousSpec] : [])),
    ...view
      .list(DEPLOYMENTS)
      .flatMap(({ stack, content }) => (matches(stack) ? contentOf(view, content).services : []))
      .map(({ spec }) => spec),
  ];
  return pinnedImages(specs);
}
