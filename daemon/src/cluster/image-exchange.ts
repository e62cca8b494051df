import { join } from "node:path";
import type { BuildNode, DistributeImageRequest, NodeImage, NodeImages } from "@creel/api";
import { type Manager, nodeAddress } from "@creel/manager";
import { append, CreelError, type DistributionProgress, invalid } from "@creel/shared";
import type { FoundImage } from "@creel/shared/gen/cluster/v1/images.ts";
import { type Node, NodeRole, NodeState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { StackResourcesService } from "@creel/shared/gen/cluster/v1/stack_resources.ts";
import { NodeStacksService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { AuthenticatedCall, IdentitySource, NodeServer } from "@creel/shared/tls";
import {
  BuildNodeClient,
  ClusterPeers,
  distributeImageTo,
  type Engine,
  FastNodeImagesService,
  findImages,
  ImageFetcher,
  nodeImagesService,
  nodeStacksService,
  serveBuilds,
  stackResourcesService,
  TransferTracker,
  UsedTags,
} from "@creel/worker";
import type { NodeDependencies } from "./dependencies.ts";

const MANAGERS = [NodeRole.NODE_ROLE_MANAGER];
/** Timeout of an image lookup on another node. */
const RESOLVE_TIMEOUT_MS = 2_000;
const MEMBERS = [NodeRole.NODE_ROLE_MANAGER, NodeRole.NODE_ROLE_WORKER];

/** Transfers images between this node and the cluster's other nodes. */
export interface ImageExchange {
  /** Resolves when this node has the image of a task. */
  ensure: Engine["ensureImage"];
  /** Serves this node's images to other nodes. */
  serve(server: NodeServer): void;
  /** See {@link ClusterBackend.findImages}. */
  findOnAllNodes(manager: Manager, ref: string): Promise<NodeImages>;
  /** See {@link ClusterBackend.distributeImage}. */
  distributeImage(
    manager: Manager,
    request: DistributeImageRequest,
    signal: AbortSignal,
  ): AsyncIterable<DistributionProgress>;
  /** See {@link ClusterBackend.buildNode}. */
  buildNode(node: Node): BuildNode;
  stop(): void;
}

/** Starts with an empty list of nodes; managers are contacted when an image is needed. */
export function startImageExchange(
  dependencies: NodeDependencies,
  identity: IdentitySource,
  managers: () => string[],
): ImageExchange {
  const { engine, stackTags, dataRoot, imageSocketDir, registry, clock, random, logger } = dependencies;
  const imageLogger = logger.child({ part: "images" });
  const peers = new ClusterPeers({ identity, managers, clock, logger: imageLogger });
  const transfers = new TransferTracker(clock);
  const fetcher = new ImageFetcher({
    client: engine,
    nodes: peers,
    transfers,
    socketDir: imageSocketDir,
    registry,
    clock,
    random,
    logger: imageLogger,
  });
  const buildNodes = new Map<string, BuildNodeClient>();
  const usedTags = new UsedTags(join(dataRoot, "used-tags.json"), clock, imageLogger);

  /** Undefined if the node is unreachable. */
  async function findOn(node: Node, ref: string): Promise<FoundImage[] | undefined> {
    if (node.status?.state === NodeState.NODE_STATE_DOWN || nodeAddress(node) === "") return undefined;
    const calls = peers.calls(node.id, nodeAddress(node));
    const limit = { timeoutMs: RESOLVE_TIMEOUT_MS };
    try {
      return (await calls.find({ ref }, limit)).images;
    } catch {
      // the caller treats the node as unreachable
      return undefined;
    }
  }

  return {
    async ensure(ref, auth, signal) {
      await fetcher.ensure({ ref, auth, onlyNodes: false }, signal);
      void usedTags.record(ref);
    },
    serve(server) {
      const authorize = async (call: AuthenticatedCall) => {
        const { nodeId } = server.identityOf(call);
        if (!(await peers.isMember(nodeId))) throw new CreelError("node_removed", { id: nodeId });
      };
      const service = nodeImagesService({
        client: engine,
        fetcher,
        transfers,
        usedTags,
        authorize,
        logger: imageLogger,
      });
      const rules = {
        stat: MEMBERS,
        manifest: MEMBERS,
        read: MEMBERS,
        find: MANAGERS,
        fetch: MANAGERS,
      };
      server.add(FastNodeImagesService, service, rules);
      serveBuilds(server, { ...dependencies, fetcher });
      const resources = stackResourcesService(
        engine,
        stackTags,
        join(dataRoot, "deployed-images.json"),
        imageLogger,
      );
      server.add(StackResourcesService, resources, {
        compareVolumes: MANAGERS,
        removeOldImages: MANAGERS,
        removePreview: MANAGERS,
      });
      const stacks = nodeStacksService(engine, fetcher, dependencies.places, imageLogger);
      server.add(NodeStacksService, stacks, { findPaths: MANAGERS, keepImages: MANAGERS });
    },
    async findOnAllNodes(manager, ref) {
      const others = manager
        .view()
        .nodes()
        .filter(({ id }) => id !== manager.nodeId);
      const [{ found }, ...responses] = await Promise.all([
        findOnThisNode(dependencies, ref, usedTags),
        ...others.map((node) => findOn(node, ref)),
      ]);
      const silent: string[] = [];
      for (const [i, { id, description, spec }] of others.entries()) {
        const node = hostnameOf({ id, description });
        const onWorker = spec?.role !== NodeRole.NODE_ROLE_MANAGER;
        if (responses[i]) append(found, onNode(responses[i], node, onWorker));
        else if (!onWorker) silent.push(node);
      }
      return { found, silent };
    },
    distributeImage(manager, { image, nodeLabels }, signal) {
      const labels = Object.entries(nodeLabels);
      const selected = manager
        .view()
        .nodes()
        .filter(({ spec }) => labels.every(([key, value]) => spec?.labels[key] === value))
        .map((node) => ({
          id: node.id,
          hostname: hostnameOf(node),
          unavailableReason: node.status?.state === NodeState.NODE_STATE_READY ? "" : "the node is down",
          fetch: (...args: Parameters<ReturnType<ClusterPeers["calls"]>["fetch"]>) =>
            peers.calls(node.id, nodeAddress(node)).fetch(...args),
        }));
      if (selected.length === 0) {
        const list = labels.map(([key, value]) => `${key}=${value}`).join(", ");
        throw invalid(`no node has the labels ${list}`);
      }
      return distributeImageTo(selected, image, signal);
    },
    buildNode(node) {
      const target = { id: node.id, hostname: hostnameOf(node), addr: nodeAddress(node) };
      const known = buildNodes.get(node.id);
      if (known?.isUsableFor(target.addr)) return known;
      known?.close();
      const client = new BuildNodeClient({ engine, fetcher, identity, socketDir: imageSocketDir }, target);
      buildNodes.set(node.id, client);
      return client;
    },
    stop() {
      peers.close();
      for (const client of buildNodes.values()) client.close();
    },
  };
}

/** The images that a reference may resolve to on this node. */
export async function findOnThisNode(
  { engine, hostname }: NodeDependencies,
  ref: string,
  used?: UsedTags,
): Promise<NodeImages> {
  return { found: onNode(await findImages(engine.images, ref, used), hostname(), false), silent: [] };
}

function onNode(images: FoundImage[], node: string, onWorker: boolean): NodeImage[] {
  return images.flatMap(({ image, ...rest }) => (image ? [{ ...rest, image, node, onWorker }] : []));
}
