// The removal steps specific to previews: cleaning up the nodes and deleting the records.
import { isDeepStrictEqual } from "node:util";
import { messageOf } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Preview } from "@creel/shared/gen/cluster/v1/previews.ts";
import type { StackRemoval } from "@creel/shared/gen/cluster/v1/procedures.ts";
import {
  type PreviewRemains,
  type StackResourcesServer,
  StackResourcesService,
} from "@creel/shared/gen/cluster/v1/stack_resources.ts";
import { OWNERSHIPS } from "@creel/shared/kinds/owners";
import { PREVIEWS, previewOf } from "@creel/shared/kinds/previews";
import { envOf, STACK_ENV } from "@creel/shared/kinds/stack-env";
import { ownershipId } from "@creel/shared/owners";
import { openNode } from "../../../cluster/grpc/addresses.ts";
import { Locations, putVolume } from "../../../state/locations/mod.ts";
import { isDown, isReady, type StoreView } from "../../../state/store/mod.ts";
import { nodeName } from "../../../state/task-texts.ts";
import type { Progress, Round, StepIo } from "../../base/procedures/procedure.ts";
import { imagesOf } from "./expiry.ts";

const TIMEOUT_MS = 10 * 60_000;
const MAX_ERROR_LENGTH = 300;

/** Deletes the preview's volumes, images and logs on every node, waiting for nodes that are down. */
export async function clearNodes(
  { view, procedure }: Round<StackRemoval>,
  io: StepIo,
): Promise<Progress<StackRemoval>> {
  const preview = previewOf(view, procedure.subject);
  if (!preview) return {};
  const remains = remainsOf(view, preview);
  const results = await Promise.all(
    Object.entries(preview.nodes).map(async ([id, before]) => {
      const node = view.node(id);
      const pendingReason = node && (isReady(node) ? await cleanUpNode(io, node, remains) : before);
      return pendingReason === undefined ? [] : [[id, pendingReason] as const];
    }),
  );
  const nodes = Object.fromEntries(results.flat());
  const writes = isDeepStrictEqual(nodes, { ...preview.nodes })
    ? []
    : [PREVIEWS.put({ ...preview, nodes }, preview.meta.version)];
  const left = Object.keys(nodes);
  if (left.length === 0) return { writes };
  return {
    writes,
    waiting: `waiting for ${left.map((id) => nodeName(view, id)).join(", ")}`,
    stalled: left.every((id) => isDown(view.node(id))),
  };
}

/** Returns undefined if the node is clean, "" if another pass is needed, or else an error message. */
async function cleanUpNode(
  { peers, signal }: StepIo,
  node: Node,
  remains: PreviewRemains,
): Promise<string | undefined> {
  using peer = openNode<StackResourcesServer>(peers, StackResourcesService, node, TIMEOUT_MS);
  try {
    // A starting task may create data after this call, so repeat until a call finds nothing.
    const { removed } = await peer.calls.removePreview(remains, { signal });
    return removed || reportsVolumes(node, remains) ? "" : undefined;
  } catch (error) {
    return messageOf(error).slice(0, MAX_ERROR_LENGTH).toWellFormed();
  }
}

function remainsOf(
  view: StoreView,
  { id: stack, copiedVolumes, repositories, images }: Preview,
): PreviewRemains {
  const mounted = view
    .services()
    .flatMap(({ spec }) => spec.task.container.mounts.map(({ source }) => source));
  const ownerOf = (repository: string) => view.of(OWNERSHIPS).get(ownershipId("image", repository))?.stack;
  return {
    stack,
    copiedVolumes,
    sharedVolumes: mounted.filter((name) => name.startsWith(`${stack}_`)),
    repositories: repositories.filter((each) => (ownerOf(each) ?? stack) === stack),
    images,
    neededImages: imagesOf(view, (other) => other !== stack),
  };
}

/** Volumes that a node still reports would block a new preview from reusing the name. */
function reportsVolumes(
  { description }: Node,
  { stack, copiedVolumes, sharedVolumes }: PreviewRemains,
): boolean {
  const ownerOf = (name: string) =>
    description?.volumeFacts?.stacks[name] ?? (copiedVolumes.includes(name) && stack);
  return (description?.volumes ?? []).some(
    (name) => name.startsWith(`${stack}_`) && ownerOf(name) === stack && !sharedVolumes.includes(name),
  );
}

/** Removes the preview's record last, which frees its name. Unlike an ordinary stack, it also loses its ownership and env records. */
export function forgetPreview({ view, procedure }: Round<StackRemoval>): Progress<StackRemoval> {
  const stack = procedure.subject;
  const actions = lostVolumes(view, stack);
  if (actions.length > 0) return { actions };
  const owned = view.list(OWNERSHIPS).filter((each) => each.stack === stack);
  const writes = [
    PREVIEWS.remove(stack),
    ...owned.map(({ id }) => OWNERSHIPS.remove(id)),
    ...envOf(view, stack).map(({ id }) => STACK_ENV.remove(id)),
  ];
  return { writes };
}

/** Deletes the records of the preview's volumes on removed nodes, which would block reuse of its name. */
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
