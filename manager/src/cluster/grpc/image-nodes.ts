import { type Clock, isCreelError, unary, withTimeout } from "@creel/shared";
import {
  type ImageNode,
  type ImageNodesServer,
  type ListImageNodesRequest,
  type NodeImagesServer,
  NodeImagesService,
} from "@creel/shared/gen/cluster/v1/images.ts";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { digestOf, repositoryOf } from "@creel/shared/image-reference";
import { hostnameOf } from "@creel/shared/node-name";
import type { NodeConnector } from "@creel/shared/tls";
import { isFinished, isReady, type StoreView } from "../../state/store/mod.ts";
import { nodeAddress } from "./addresses.ts";

/** In clusters up to this size, a node that needs an image queries all other nodes itself. */
const SMALL_CLUSTER_NODES = 6;
const SEARCH_TIMEOUT_MS = 5_000;
/** How long a search result is cached, so that the nodes of one deployment share it. */
const SEARCH_VALID_MS = 5_000;

/** Whether each node has the image, by node id. Nodes that have not responded are absent. */
type SearchResults = Map<string, boolean>;

/**
 * Lists the nodes that may have an image. Any manager can respond, from its local view. If no task reveals where the image is,
 * the manager searches once on behalf of all nodes; otherwise every node would connect to every other.
 */
export class ImageNodes {
  readonly #view: () => StoreView;
  readonly #peers: NodeConnector;
  readonly #clock: Clock;
  readonly #searches = new Map<string, Promise<SearchResults>>();

  constructor(view: () => StoreView, peers: NodeConnector, clock: Clock) {
    this.#view = view;
    this.#peers = peers;
    this.#clock = clock;
  }

  /** The gRPC service. */
  service(): ImageNodesServer {
    return { list: unary(async (request) => ({ nodes: await this.list(request) })) };
  }

  async list({ image, search }: ListImageNodesRequest): Promise<ImageNode[]> {
    const nodes = nodesWithImage(image, this.#view());
    const digest = digestOf(image);
    const needsSearch = nodes.length > SMALL_CLUSTER_NODES && !nodes.some(({ hasImage }) => hasImage);
    if (!search || !digest || !needsSearch) return nodes;
    const results = await this.#searches.getOrInsertComputed(image, () =>
      this.#search(nodes, repositoryOf(image), digest).finally(() =>
        this.#clock.after(SEARCH_VALID_MS, () => this.#searches.delete(image)),
      ),
    );
    return nodes.map((node) => ({ ...node, hasImage: results.get(node.id) }));
  }

  /** Queries the managers, where images are built, and then the workers, until one has the image. */
  async #search(nodes: ImageNode[], name: string, digest: string): Promise<SearchResults> {
    const results: SearchResults = new Map();
    const query = async ({ id, addr }: ImageNode): Promise<void> => {
      using peer = this.#peers.open<NodeImagesServer>(
        NodeImagesService,
        addr,
        { nodeId: id },
        SEARCH_TIMEOUT_MS,
      );
      await peer.calls.manifest({ name, digest }).catch((error: unknown) => {
        if (isCreelError(error, "no_such_image")) results.set(id, false);
        throw error;
      });
      results.set(id, true);
    };
    const view = this.#view();
    const { managers = [], workers = [] } = Object.groupBy(nodes, ({ id }) =>
      view.node(id)?.manager ? "managers" : "workers",
    );
    const found = Promise.any(managers.map(query)).catch(() => Promise.any(workers.map(query)));
    // the caller queries the nodes that have not responded
    await withTimeout(this.#clock, SEARCH_TIMEOUT_MS, "the nodes", found).catch(() => {});
    return results;
  }
}

/** All ready nodes; `likely` are managers, where images are built, and the nodes that run the image or fetch it for a task. */
function nodesWithImage(image: string, view: StoreView): ImageNode[] {
  const states = furthestStates(image, view);
  return view
    .nodes()
    .filter((node) => isReady(node) && nodeAddress(node) !== "")
    .map((node) => ({
      id: node.id,
      hostname: hostnameOf(node),
      addr: nodeAddress(node),
      likely: node.manager !== undefined || states.has(node.id),
      hasImage: (states.get(node.id) ?? 0) > TaskState.TASK_STATE_PREPARING || undefined,
    }));
}

/** For each node, the most advanced state of an unfinished task that uses the image. */
function furthestStates(image: string, view: StoreView): Map<string, TaskState> {
  const states = new Map<string, TaskState>();
  for (const { id, spec } of view.services()) {
    if (spec?.task?.container?.image !== image) continue;
    for (const task of view.recordsOfService(id)) {
      if (task.state < TaskState.TASK_STATE_ASSIGNED || isFinished(task)) continue;
      // in an update, the service's older tasks have another image
      if (task.spec.container?.image === image && task.state > (states.get(task.nodeId) ?? 0))
        states.set(task.nodeId, task.state);
    }
  }
  return states;
}
