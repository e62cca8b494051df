import { type Clock, isCreelError, withTimeout } from "@creel/shared";
import {
  type ImageNode,
  type ImageNodesServer,
  type ListImageNodesRequest,
  type NodeImagesServer,
  NodeImagesService,
} from "@creel/shared/gen/cluster/v1/images.ts";
import { NodeState, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { digestOf, repositoryOf } from "@creel/shared/image-reference";
import { hostnameOf } from "@creel/shared/node-name";
import type { NodeConnector } from "@creel/shared/tls";
import { isFinished, type StoreView } from "../../state/store/mod.ts";
import { nodeAddress } from "./addresses.ts";
import { unaryMethod } from "./unary-method.ts";

/** Up to this number of nodes, one that needs an image asks all others at once. */
const FEW_NODES = 6;
const SEARCH_TIMEOUT_MS = 5_000;
/** The nodes of one deployment ask within this time, and share a search. */
const SEARCH_VALID_MS = 5_000;

/** Whether a node has the image, by the ids of those that have answered. */
type Answers = Map<string, boolean>;

/**
 * Lists the nodes that may have an image. Any manager answers, from its own view. If no task tells where the image is, the manager
 * looks for it, once for all nodes: otherwise each of them would connect to every other.
 */
export class ImageNodes {
  readonly #view: () => StoreView;
  readonly #peers: NodeConnector;
  readonly #clock: Clock;
  readonly #searches = new Map<string, Promise<Answers>>();

  constructor(view: () => StoreView, peers: NodeConnector, clock: Clock) {
    this.#view = view;
    this.#peers = peers;
    this.#clock = clock;
  }

  /** The gRPC service. */
  service(): ImageNodesServer {
    return {
      list: unaryMethod(
        () => "",
        async (request) => ({ nodes: await this.list(request) }),
      ),
    };
  }

  async list({ image, search }: ListImageNodesRequest): Promise<ImageNode[]> {
    const nodes = nodesWithImage(image, this.#view());
    const digest = digestOf(image);
    if (!search || !digest || nodes.length <= FEW_NODES || nodes.some(({ hasImage }) => hasImage))
      return nodes;
    const answers = await this.#searches.getOrInsertComputed(image, () =>
      this.#search(nodes, repositoryOf(image), digest).finally(() =>
        this.#clock.after(SEARCH_VALID_MS, () => this.#searches.delete(image)),
      ),
    );
    return nodes.map((node) => ({ ...node, hasImage: answers.get(node.id) }));
  }

  /** Asks the managers, where images are built, and then the workers, until one has the image. */
  async #search(nodes: ImageNode[], name: string, digest: string): Promise<Answers> {
    const answers: Answers = new Map();
    const ask = async ({ id, addr }: ImageNode): Promise<void> => {
      using peer = this.#peers.open<NodeImagesServer>(
        NodeImagesService,
        addr,
        { nodeId: id },
        SEARCH_TIMEOUT_MS,
      );
      await peer.calls.manifest({ name, digest }).catch((error: unknown) => {
        if (isCreelError(error, "no_such_image")) answers.set(id, false);
        throw error;
      });
      answers.set(id, true);
    };
    const view = this.#view();
    const { managers = [], workers = [] } = Object.groupBy(nodes, ({ id }) =>
      view.node(id)?.manager ? "managers" : "workers",
    );
    const found = Promise.any(managers.map(ask)).catch(() => Promise.any(workers.map(ask)));
    // the caller itself asks those that have not answered
    await withTimeout(this.#clock, SEARCH_TIMEOUT_MS, "the nodes", found).catch(() => {});
    return answers;
  }
}

/** All ready nodes; `likely` are managers, where images are built, and the nodes that run the image or fetch it for a task. */
function nodesWithImage(image: string, view: StoreView): ImageNode[] {
  const states = furthestStates(image, view);
  return view
    .nodes()
    .filter((node) => node.status?.state === NodeState.NODE_STATE_READY && nodeAddress(node) !== "")
    .map((node) => ({
      id: node.id,
      hostname: hostnameOf(node),
      addr: nodeAddress(node),
      likely: node.manager !== undefined || states.has(node.id),
      hasImage: (states.get(node.id) ?? 0) > TaskState.TASK_STATE_PREPARING || undefined,
    }));
}

/** By node, how far a task with the image has come. */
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
