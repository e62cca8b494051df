import { ClusterPluginSync } from "@creel/api";
import { messageOf } from "@creel/shared";
import type { LostAddress } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type LiveIdentity, tlsNodeConnector } from "@creel/shared/tls";
import {
  dispatcherConnector,
  leasePorts,
  MigratedLayers,
  markIfUnknown,
  RenewerProcess,
  sentFileWriter,
  startWorker,
  type Worker,
  type WorkerOptions,
  workerEngine,
} from "@creel/worker";
import type { HighMemory } from "../usage/high-memory.ts";
import { withOwnManager } from "./address-changes.ts";
import type { NodeDependencies } from "./dependencies.ts";
import { type ImageExchange, startImageExchange } from "./image-exchange.ts";
import type { MembershipFiles, MembershipState } from "./membership-files.ts";
import { publicAddresses } from "./public-addresses.ts";
import { fetchDriverSecret } from "./secret-drivers.ts";

/** The parts of a member that its worker uses. */
interface WorkerContext
  extends Pick<
    WorkerOptions,
    "storage" | "onManagers" | "onClusterLevel" | "onRole" | "onTrustedRoots" | "onContested"
  > {
  identity: LiveIdentity;
  /** Its `managers` change while the worker runs. */
  state: MembershipState;
  files: MembershipFiles;
  highMemory: HighMemory;
  /** The port on which the member serves other nodes. */
  port: number;
  lostAddress(): LostAddress | undefined;
  isOwnManager(addr: string): boolean;
}

/** Starts a member's worker, with its image exchange and plugin sync. The caller stops all three. */
export function startMemberWorker(
  dependencies: NodeDependencies,
  member: WorkerContext,
): { worker: Worker; images: ImageExchange; plugins: ClusterPluginSync } {
  const { engine, proxy, facts, clock, random, logger } = dependencies;
  const { identity, state, files, highMemory, port } = member;
  const { addresses, managers } = state;
  const images = startImageExchange(dependencies, identity, () => state.managers);
  const plugins = new ClusterPluginSync(dependencies.plugins, clock, logger, () =>
    worker.refreshDescription(),
  );
  const workerPort = workerEngine(
    engine,
    images.ensure,
    {
      hostname: dependencies.hostname,
      id: facts.id,
      version: facts.version,
      // both can change when the configuration is reloaded
      get labels() {
        return Object.fromEntries(facts.labels.map((label) => label.split(/=(.*)/s).slice(0, 2)));
      },
      get genericResources() {
        return facts.genericResources;
      },
      identity: () => identity.current(),
      clusterPlugins: () => plugins.states(),
      lostAddress: member.lostAddress,
      busProblem: dependencies.busProblem,
      publicAddresses,
      highMemoryTasks: () => highMemory.list(),
      disks: () => dependencies.places.describe(),
      port,
      proxyKey: proxy.join(identity.current().nodeId, port),
    },
    clock,
    logger,
  );
  const renewer = new RenewerProcess(
    {
      engineSocket: engine.socket,
      engineBinary: dependencies.volumes.engineBinary,
      ...dependencies.renewer,
    },
    logger,
  );
  const worker = startWorker({
    nodeId: identity.current().nodeId,
    managers,
    connect: withOwnManager(dispatcherConnector(identity), addresses, member.isOwnManager),
    engine: MigratedLayers.of({ engine, clock, dir: dependencies.volumes.dir }).attach(workerPort),
    files: sentFileWriter(engine, `${dependencies.dataRoot}/sent-files`),
    storage: member.storage,
    places: dependencies.places,
    markData: (path, signal) =>
      markIfUnknown({ engineBinary: dependencies.volumes.engineBinary, clock, logger, signal }, path),
    hostPaths: dependencies.hostPaths,
    proxy,
    leases: {
      ...leasePorts(engine, tlsNodeConnector(identity), () => state.managers),
      delegate: (container) =>
        renewer.send({ container, identity: identity.current(), managers: state.managers }),
    },
    driverSecret: (request) => fetchDriverSecret(identity, state.managers, request),
    dataPathAddr: addresses.dataPath,
    clock,
    random,
    logger: logger.child({ part: "worker" }),
    claimedAt: state.claimedAt,
    onContested: member.onContested,
    onManagers: member.onManagers,
    onClusterLevel: member.onClusterLevel,
    onRole: member.onRole,
    onTrustedRoots: member.onTrustedRoots,
    onPlugins: (wanted) => plugins.want(wanted),
    onNeeds: (needs) =>
      void files.writeNeeds(needs).catch((error: unknown) => {
        logger.warn({ error: messageOf(error) }, "could not save what the services need on this node");
      }),
  });
  return { worker, images, plugins };
}
