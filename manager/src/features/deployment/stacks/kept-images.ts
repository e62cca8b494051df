import { backoff, type Millis } from "@creel/shared";
import type { Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type StackResourcesServer,
  StackResourcesService,
} from "@creel/shared/gen/cluster/v1/stack_resources.ts";
import {
  type Deployment,
  type NodeStacksServer,
  NodeStacksService,
} from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf, DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { policyOf } from "@creel/shared/policy";
import { pinnedImages, serviceImages } from "@creel/shared/stack";
import type { NodeConnector } from "@creel/shared/tls";
import { nodeAddress } from "../../../cluster/grpc/addresses.ts";
import type { Controller } from "../../../orchestration/controllers/controller.ts";
import { changesOf, isReady, type StoreView } from "../../../state/store/mod.ts";
import { nodeCaller } from "./node-resources.ts";

/** On how many nodes each image is kept. */
const COPIES = 3;
const TIMEOUT_MS = { keep: 60 * 60_000, remove: 10 * 60_000 };
/** Backoff between checks. Checks continue after success, since images may be pruned. */
const PAUSE_MS = { first: 10_000, longest: 60 * 60_000 };

/**
 * Retains the images of the deployment history on several nodes, so that a rollback depends on no single node or registry. Also
 * retains the images of services that can sleep, since no container protects those from a prune. All nodes delete unneeded
 * images.
 */
export function keptImages(peers: NodeConnector): Controller {
  let failures = 0;
  /** Whether a node may have images that it need not keep. */
  let isUsed = false;

  return {
    concerns(changes) {
      const changesHistory = changesOf(DEPLOYMENTS, changes).some(
        ({ before, after }) => before?.endedAt !== after?.endedAt,
      );
      const changesSleepers = changes.services
        .values()
        .some(({ before, after }) => imagesToWake([before]).join() !== imagesToWake([after]).join());
      const changesNodes = changes.nodes
        .values()
        .some(({ before, after }) => isReady(before) !== isReady(after));
      const isRelevant = changesHistory || changesSleepers || (isUsed && changesNodes);
      if (isRelevant) failures = 0;
      return isRelevant;
    },
    async run(context): Promise<Millis | undefined> {
      const view = context.view();
      const images = [
        ...new Set([...imagesOf(view, view.list(DEPLOYMENTS)), ...imagesToWake(view.services())]),
      ];
      if (images.length === 0 && !isUsed) return undefined;
      isUsed = images.length > 0;
      const nodes = view
        .nodes()
        .filter((node) => isReady(node) && nodeAddress(node) !== "")
        .sort((a, b) => Number(!a.manager) - Number(!b.manager) || a.meta!.createdAt - b.meta!.createdAt);
      const { logger, signal } = context;
      const call = nodeCaller<NodeStacksServer>({ peers, logger }, NodeStacksService, TIMEOUT_MS.keep);
      const keep = (on: Node[], images: string[]) =>
        Promise.all(on.map((node) => call(node, (calls) => calls.keepImages({ images }, { signal }))));
      const areKept = (await keep(nodes.slice(0, COPIES), images)).every(
        (each) => each?.missing.length === 0,
      );
      if (areKept) await keep(nodes.slice(COPIES), []);
      await removeOldImages(context.view(), peers, signal);
      failures = areKept ? Number.POSITIVE_INFINITY : failures + 1;
      return isUsed ? context.clock.now() + backoff(PAUSE_MS.first, PAUSE_MS.longest, failures) : undefined;
    },
  };
}

function imagesToWake(services: (Service | undefined)[]): string[] {
  return pinnedImages(
    services.map((each) => (each && policyOf(each.spec).sleep !== undefined ? each.spec : undefined)),
  );
}

/** Ordered by deployment, newest first. */
function imagesOf(view: StoreView, deployments: Deployment[]): string[] {
  const services = deployments
    .toSorted((a, b) => b.meta!.createdAt - a.meta!.createdAt)
    .flatMap(({ content }) => contentOf(view, content).services);
  return pinnedImages(services.map(({ spec }) => spec));
}

/**
 * Sends the nodes the images that are still needed, so that they delete the rest. A node that misses a call catches up on the
 * next.
 */
async function removeOldImages(view: StoreView, peers: NodeConnector, signal: AbortSignal): Promise<void> {
  const byStack = Map.groupBy(view.list(DEPLOYMENTS), ({ stack }) => stack);
  const needed = {
    histories: [...byStack].map(([stack, history]) => ({ stack, images: imagesOf(view, history) })),
    inUse: serviceImages(
      view.services().flatMap((each) => [each.spec, each.previousSpec, each.rollbackTarget?.spec]),
    ),
  };
  const call = nodeCaller<StackResourcesServer>({ peers }, StackResourcesService, TIMEOUT_MS.remove);
  await Promise.all(
    view.nodes().map((node) => call(node, (calls) => calls.removeOldImages(needed, { signal }))),
  );
}
