import { isDeepStrictEqual } from "node:util";
import { backoff, type Millis, messageOf } from "@creel/shared";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Preview } from "@creel/shared/gen/cluster/v1/previews.ts";
import {
  type PreviewRemains,
  type StackResourcesServer,
  StackResourcesService,
} from "@creel/shared/gen/cluster/v1/stack_resources.ts";
import { write } from "@creel/shared/kind";
import { OWNERSHIPS } from "@creel/shared/kinds/owners";
import { PREVIEWS } from "@creel/shared/kinds/previews";
import { ownershipId } from "@creel/shared/owners";
import type { NodeConnector } from "@creel/shared/tls";
import type { Controller, ControllerContext } from "../controllers/controller.ts";
import { openNode } from "../grpc/addresses.ts";
import { changesOf, isReady, type StoreView } from "../store/mod.ts";
import { imagesOf, isAtRest } from "./removal.ts";

const TIMEOUT_MS = 10 * 60_000;
/** The first and the longest pause before the nodes are asked again. */
const PAUSE_MS = { first: 200, longest: 60_000 };
const PAUSE_FACTOR = 1.3;
const MAX_OBSTACLE = 300;

/** Has each node remove what it has of the previews that are being removed, also one that was down at the time. */
export function previewRemains(peers: NodeConnector): Controller {
  let rounds = 0;
  let isWaiting = false;

  /** Undefined if the node has nothing left; otherwise the obstacle, which may be empty. */
  async function clear(
    { signal }: ControllerContext,
    node: Node,
    remains: PreviewRemains,
  ): Promise<string | undefined> {
    using peer = openNode<StackResourcesServer>(peers, StackResourcesService, node, TIMEOUT_MS);
    try {
      // A task that was just starting may leave something after this call, so only one that finds nothing is the last.
      const { removed } = await peer.calls.removePreview(remains, { signal });
      return removed || reportsVolumes(node, remains) ? "" : undefined;
    } catch (error) {
      return messageOf(error).slice(0, MAX_OBSTACLE).toWellFormed();
    }
  }

  async function clearAll(context: ControllerContext, preview: Preview): Promise<void> {
    const view = context.view();
    const remains = remainsOf(view, preview);
    const left = await Promise.all(
      Object.entries(preview.nodes).map(async ([id, before]) => {
        const node = view.node(id);
        const obstacle = node && (isReady(node) ? await clear(context, node, remains) : before);
        return obstacle === undefined ? [] : [[id, obstacle] as const];
      }),
    );
    const nodes = Object.fromEntries(left.flat());
    const current = context.view().of(PREVIEWS).get(preview.id);
    if (current?.state === "removing" && !isDeepStrictEqual(nodes, { ...current.nodes }))
      await context.propose([write([PREVIEWS.put({ ...current, nodes }, current.meta.version)])]);
  }

  const removing = (view: StoreView) =>
    view
      .of(PREVIEWS)
      .list()
      .filter(({ state }) => state === "removing");

  return {
    concerns(changes) {
      const reportOf = (node: Node | undefined) => [isReady(node), node?.description?.volumes];
      const isNews =
        changesOf(PREVIEWS, changes).some(
          ({ before, after }) => after?.state === "removing" && before?.state !== "removing",
        ) ||
        (isWaiting &&
          changes.nodes
            .values()
            .some(({ before, after }) => !isDeepStrictEqual(reportOf(before), reportOf(after))));
      if (isNews) rounds = 0;
      return isNews;
    },
    async run(context): Promise<Millis | undefined> {
      const view = context.view();
      isWaiting = removing(view).length > 0;
      await Promise.all(
        removing(view)
          .filter((each) => isAtRest(view, each))
          .map((each) => clearAll(context, each)),
      );
      if (!isWaiting) return undefined;
      return context.clock.now() + backoff(PAUSE_MS.first, PAUSE_MS.longest, ++rounds, PAUSE_FACTOR);
    },
  };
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

/** Until the node has reported them gone, its volumes would keep the name from a new preview. */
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
