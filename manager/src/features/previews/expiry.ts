import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Preview } from "@creel/shared/gen/cluster/v1/previews.ts";
import { write } from "@creel/shared/kind";
import { contentOf, currentDeployment, DEPLOYMENTS, deploymentsOf } from "@creel/shared/kinds/deployment";
import { expiryOf, PREVIEWS } from "@creel/shared/kinds/previews";
import { pinnedImages } from "@creel/shared/stack";
import type { Loop } from "../../orchestration/loops/mod.ts";
import { type StoreView, stackOf } from "../../state/store/mod.ts";

/** How long a deployment that is under way puts the expiry off. */
const DEPLOYMENT_MS = 3_600_000;
/** A timer cannot wait for weeks. */
const LONGEST_WAIT_MS = 86_400_000;

/** Begins the removal of previews that have expired. */
export const previewExpiry: Loop = (view, _changed, { now }) => {
  const actions: Action[] = [];
  let wakeAt = Number.POSITIVE_INFINITY;
  for (const preview of view.of(PREVIEWS).list()) {
    if (preview.state === "removing") continue;
    let due = expiryOf(view, preview);
    if (due <= now && currentDeployment(view, preview.id)) due += DEPLOYMENT_MS;
    // alone in its round, so that nothing is removed if a renewal was faster
    if (due <= now) actions.push(beginRemoval(view, preview));
    else wakeAt = Math.min(wakeAt, due, now + LONGEST_WAIT_MS);
  }
  return Number.isFinite(wakeAt) ? { actions, wakeAt } : { actions };
};

/** Notes what the nodes have to remove, while the stack still says it, and ends its deployments. */
export function beginRemoval(view: StoreView, preview: Preview): Action {
  const images = imagesOf(view, (stack) => stack === preview.id);
  const nodes = Object.fromEntries(view.nodes().map(({ id }) => [id, ""]));
  return write([
    PREVIEWS.put({ ...preview, state: "removing", images, nodes }, preview.meta?.version),
    ...deploymentsOf(view, preview.id).map(({ id }) => DEPLOYMENTS.remove(id)),
  ]);
}

/** The images with a digest that the services and histories of some stacks have. */
export function imagesOf(view: StoreView, isMeant: (stack: string | undefined) => boolean): string[] {
  const specs: (ServiceSpec | undefined)[] = [
    ...view.services().flatMap((each) => (isMeant(stackOf(each)) ? [each.spec, each.previousSpec] : [])),
    ...view
      .of(DEPLOYMENTS)
      .list()
      .flatMap(({ stack, content }) => (isMeant(stack) ? contentOf(view, content).services : []))
      .map(({ spec }) => spec),
  ];
  return pinnedImages(specs);
}
