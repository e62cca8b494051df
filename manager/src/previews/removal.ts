// The end of a preview: its objects here, what its nodes have in remains.ts, and last of all its record.
import { append, type Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Preview } from "@creel/shared/gen/cluster/v1/previews.ts";
import { type Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { contentOf, currentDeployment, DEPLOYMENTS, deploymentsOf } from "@creel/shared/kinds/deployment";
import { OWNERSHIPS } from "@creel/shared/kinds/owners";
import { expiryOf, PREVIEWS } from "@creel/shared/kinds/previews";
import { envOf, STACK_ENV } from "@creel/shared/kinds/stack-env";
import { pinnedImages } from "@creel/shared/stack";
import { ended, isActive, Locations, operationsIn, putVolume } from "../locations/mod.ts";
import type { Loop } from "../loops/mod.ts";
import { SECRETS_AND_CONFIGS, servicesUsing } from "../secrets-and-configs.ts";
import { findAttachment, type StoreView, stackOf } from "../store/mod.ts";

/** How long a deployment that is under way puts the expiry off. */
const DEPLOYMENT_MS = 3_600_000;
/** A timer cannot wait for weeks. */
const LONGEST_WAIT_MS = 86_400_000;

/** Begins the removal of previews that have expired, and removes the objects of those that are on their way out. */
export const previewRemovals: Loop = (view, _changed, { now }) => {
  const actions: Action[] = [];
  let wakeAt = Number.POSITIVE_INFINITY;
  for (const preview of view.of(PREVIEWS).list()) {
    if (preview.state === "removing") {
      append(actions, nextRemovals(view, preview, now));
      continue;
    }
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

function nextRemovals(view: StoreView, preview: Preview, now: Millis): Action[] {
  const objects = removableObjects(view, preview.id);
  if (objects.length > 0) return objects;
  const operations = operationsOf(view, preview);
  if (operations.length > 0)
    return operations
      .filter(({ phase }) => phase <= Phase.PHASE_FINISHING)
      .map((each) =>
        write([OPERATIONS.put(ended(each, false, "its preview was removed", now), each.meta?.version)]),
      );
  if (Object.keys(preview.nodes).some((id) => view.node(id))) return [];
  return [
    ...lostVolumes(view, preview.id),
    write([PREVIEWS.remove(preview.id, preview.meta?.version), ...recordsOf(view, preview.id)]),
  ];
}

/** The stack's services; without any, its other objects, unless something else uses them. */
function removableObjects(view: StoreView, stack: string): Action[] {
  const isOwn = (object: Parameters<typeof stackOf>[0]) => stackOf(object) === stack;
  const services = view.services().filter(isOwn);
  if (services.length > 0) return services.map(({ id }) => ({ kind: { $case: "removeService", value: id } }));
  const isAttached = (id: string) =>
    findAttachment(view.nodes(), id) ||
    view.services().some(({ spec }) => spec.task.networks.some(({ target }) => target === id));
  return [
    ...SECRETS_AND_CONFIGS.flatMap((kind) =>
      kind
        .all(view)
        .filter((each) => isOwn(each) && servicesUsing(view, kind, each.id).length === 0)
        .map(({ id }) => kind.remove(id)),
    ),
    ...view
      .networks()
      .filter((each) => isOwn(each) && !isAttached(each.id))
      .map(({ id }): Action => ({ kind: { $case: "removeNetwork", value: id } })),
  ];
}

/** The operations that may yet give a node one of the preview's volumes. */
function operationsOf(view: StoreView, { id, copiedVolumes }: Preview): Operation[] {
  const isOwn = (name: string) =>
    copiedVolumes.includes(name) ||
    view.nodes().some(({ description }) => description?.volumeFacts?.stacks[name] === id);
  return operationsIn(view).filter((each) => isActive(each) && each.volumes.some(({ name }) => isOwn(name)));
}

/** Whether nothing of the preview can come to a node any more. */
export function isAtRest(view: StoreView, preview: Preview): boolean {
  return (
    !view.services().some((each) => stackOf(each) === preview.id) && operationsOf(view, preview).length === 0
  );
}

/** The removal of what the cluster would otherwise keep of a stack for ever. */
function recordsOf(view: StoreView, stack: string): ObjectWrite[] {
  const owned = view
    .of(OWNERSHIPS)
    .list()
    .filter((each) => each.stack === stack);
  return [
    ...owned.map(({ id }) => OWNERSHIPS.remove(id)),
    ...envOf(view, stack).map(({ id }) => STACK_ENV.remove(id)),
  ];
}

/** Forgets the preview's volumes on nodes that have left the cluster, which would keep its name from a new one. */
function lostVolumes(view: StoreView, stack: string): Action[] {
  const isOwn = (name: string) => name.startsWith(`${stack}_`);
  return view
    .volumes()
    .filter(({ id }) => isOwn(id) && Locations.of(view).servicesOf(id).length === 0)
    .filter(({ copies }) =>
      copies.every(({ nodeId, users }) => !view.node(nodeId) && Object.keys(users).every(isOwn)),
    )
    .map(({ id, meta }) => putVolume(id, [], meta?.version));
}
