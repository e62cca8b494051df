import {
  type Clock,
  createPromiseClient,
  elapsed,
  type Logger,
  type Millis,
  messageOf,
  type PromiseClient,
} from "@creel/shared";
import {
  type ImageNode,
  ImageNodesClient,
  type ImageNodesServer,
  ImageNodesService,
  NodeImagesClient,
  type NodeImagesServer,
} from "@creel/shared/gen/cluster/v1/images.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { connect, hasFailed, type IdentitySource } from "@creel/shared/tls";
import { FastNodeImagesService } from "./content-codec.ts";

const LIST_TIMEOUT_MS = 3_000;
/** A manager may look for the image for five seconds. */
const SEARCH_TIMEOUT_MS = LIST_TIMEOUT_MS + 5_000;
const CALL_TIMEOUT_MS = 3_000;
/** How long a node that did not respond is skipped. */
const UNAVAILABLE_MS = 30_000;
/** How long the list of the cluster's nodes is cached; for a node that is missing in it, the managers are asked earlier. */
const MEMBERS_CACHE_MS = 60_000;
const MIN_REFRESH_MS = 1_000;
const CHANNEL_OPTIONS = {
  // bytes in flight, enough for a fast network
  "grpc-node.flow_control_window": 4 << 20,
  // close unused connections
  "grpc.client_idle_timeout_ms": 30_000,
  // on a slow network, responses to pings queue behind data
  "grpc.keepalive_time_ms": 5_000,
  "grpc.keepalive_timeout_ms": 20_000,
} as const;

/** Another node as a source of image content. */
export interface ImagePeer {
  readonly id: string;
  readonly hostname: string;
  /** Whether the node runs the image or is a manager. */
  readonly likely: boolean;
  /** Undefined if the managers do not know. */
  readonly hasImage?: boolean | undefined;
  readonly calls: PromiseClient<NodeImagesServer>;
  isAvailable(): boolean;
  /** The node did not respond: it is unavailable for a while. */
  markFailed(): void;
}

/** Lists the cluster's other nodes. */
export interface PeerDirectory {
  /** Nodes that may have the image, likely ones first; empty if no manager responds. */
  list(image: string): Promise<ImagePeer[]>;
}

export interface ClusterPeersOptions {
  identity: IdentitySource;
  /** Managers' addresses, host:port. */
  managers(): string[];
  clock: Clock;
  logger: Logger;
}

interface Connection {
  addr: string;
  client: NodeImagesClient;
  calls: PromiseClient<NodeImagesServer>;
  unavailableUntil: Millis;
}

/** Connects to the cluster's other nodes over mutual TLS, at the addresses that a manager lists. */
export class ClusterPeers implements PeerDirectory {
  readonly #options: ClusterPeersOptions;
  readonly #connections = new Map<string, Connection>();
  #members: { ids: ReadonlySet<string>; at: Millis } = { ids: new Set(), at: 0 };
  #refreshing: Promise<unknown> | undefined;

  constructor(options: ClusterPeersOptions) {
    this.#options = options;
  }

  async list(image: string): Promise<ImagePeer[]> {
    const { nodes, hasResponse } = await this.#fetchNodes(image);
    const self = this.#options.identity.current().nodeId;
    if (hasResponse) this.#closeAllBut(new Set(nodes.map(({ id }) => id)));
    return nodes
      .filter(({ id }) => id !== self)
      .sort((a, b) => Number(b.likely) - Number(a.likely))
      .map((node) => this.#peerOf(node));
  }

  /** Connects lazily, as most peers are never used. */
  #peerOf({ id, hostname, addr, likely, hasImage }: ImageNode): ImagePeer {
    const { clock } = this.#options;
    const connection = () => this.#connect(id, addr);
    return {
      id,
      hostname,
      likely,
      hasImage,
      get calls() {
        return connection().calls;
      },
      isAvailable: () => {
        const known = this.#connections.get(id);
        return known?.addr !== addr || elapsed(clock) >= known.unavailableUntil;
      },
      markFailed() {
        connection().unavailableUntil = elapsed(clock) + UNAVAILABLE_MS;
      },
    };
  }

  /**
   * Whether the node is still part of the cluster; its certificate stays valid for a while after it was removed. True if no
   * manager has responded yet.
   */
  async isMember(id: string): Promise<boolean> {
    const age = elapsed(this.#options.clock) - this.#members.at;
    if (this.#members.ids.has(id) && age < MEMBERS_CACHE_MS) return true;
    if (age >= MIN_REFRESH_MS) {
      this.#refreshing ??= this.#fetchNodes("").finally(() => {
        this.#refreshing = undefined;
      });
      await this.#refreshing;
    }
    return this.#members.at === 0 || this.#members.ids.has(id);
  }

  /** The image service of the node `id` at `addr`. */
  calls(id: string, addr: string): PromiseClient<NodeImagesServer> {
    return this.#connect(id, addr).calls;
  }

  close(): void {
    this.#closeAllBut(new Set());
  }

  /** Tries the managers in turn until one responds. */
  async #fetchNodes(image: string) {
    const { identity, managers, logger } = this.#options;
    const search = image !== "";
    for (const addr of managers()) {
      using client = connect(ImageNodesClient, addr, identity, { role: NodeRole.NODE_ROLE_MANAGER });
      try {
        const calls = createPromiseClient<ImageNodesServer>(client, ImageNodesService, addr, LIST_TIMEOUT_MS);
        const { nodes } = await calls.list({ image, search }, search ? { timeoutMs: SEARCH_TIMEOUT_MS } : {});
        this.#members = { ids: new Set(nodes.map(({ id }) => id)), at: elapsed(this.#options.clock) };
        return { nodes, hasResponse: true };
      } catch (error) {
        logger.debug(
          { addr, error: messageOf(error) },
          "could not get the nodes that may have an image from a manager",
        );
      }
    }
    return { nodes: [], hasResponse: false };
  }

  #connect(id: string, addr: string): Connection {
    const previous = this.#connections.get(id);
    if (previous?.addr === addr && !hasFailed(previous.client)) return previous;
    previous?.client.close();
    const client = connect(NodeImagesClient, addr, this.#options.identity, { nodeId: id }, CHANNEL_OPTIONS);
    const calls = createPromiseClient<NodeImagesServer>(client, FastNodeImagesService, addr, CALL_TIMEOUT_MS);
    const connection = {
      addr,
      client,
      calls,
      unavailableUntil: previous?.addr === addr ? previous.unavailableUntil : 0,
    };
    this.#connections.set(id, connection);
    return connection;
  }

  #closeAllBut(ids: ReadonlySet<string>): void {
    for (const [id, { client }] of this.#connections) {
      if (ids.has(id)) continue;
      client.close();
      this.#connections.delete(id);
    }
  }
}
