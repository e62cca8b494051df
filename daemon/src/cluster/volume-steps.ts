import { join } from "node:path";
import { checkState, type Manager } from "@creel/manager";
import { CreelError, messageOf } from "@creel/shared";
import { BACKUP_CONFIG_ID, BACKUP_CONFIGS } from "@creel/shared/kinds/backups";
import type { ClusterServer, IdentitySource } from "@creel/shared/tls";
import { doDockerStep, serveVolumes } from "@creel/worker";
import { decodeBackup, encodeBackup } from "./backup-file.ts";
import type { NodeDependencies } from "./dependencies.ts";
import type { ImageExchange } from "./image-exchange.ts";

/** The parts of a member that backups, restores and moves use. */
export interface MemberContext {
  server: ClusterServer;
  identity: IdentitySource;
  images: ImageExchange;
  manager(): Manager | undefined;
  describeNode(): void;
}

/** The folders of a node for backups, restores and moves. */
export function volumeFolders({ dataRoot, execRoot }: { dataRoot: string; execRoot: string }): {
  dir: string;
  runDir: string;
} {
  return { dir: join(dataRoot, "backups"), runDir: join(execRoot, "backups") };
}

/** The file of `creel cluster backup`. */
export async function clusterBackup(manager: Manager, now: number, password = ""): Promise<Uint8Array> {
  const state = await manager.snapshot();
  const { id, unlockKey } = manager.view().cluster();
  return encodeBackup({ clusterId: id, nodeId: manager.nodeId, state }, unlockKey, now, password);
}

/** Serves the volume steps that managers request. Returns a function that aborts the running steps. */
export function serveVolumeSteps(dependencies: NodeDependencies, member: MemberContext): () => Promise<void> {
  const { engine, clock, random, logger, volumes } = dependencies;
  const { server, identity, images, describeNode } = member;
  const manager = () => {
    const found = member.manager();
    if (!found) throw new CreelError("worker_not_manager");
    return found;
  };
  const password = () => manager().view().of(BACKUP_CONFIGS).get(BACKUP_CONFIG_ID)?.password ?? "";
  const environment = {
    ...{ engine, identity, describeNode, clock, random, dir: volumes.dir, runDir: volumes.runDir },
    doDockerStep,
    places: dependencies.places,
    sockets: { docker: dependencies.dockerSocket, own: dependencies.hostPaths.apiSocket },
    engineBinary: volumes.engineBinary,
    logger: logger.child({ part: "volumes" }),
    ensureImage: images.ensure,
    // every node that has a volume can read the repository, and must not get the cluster's keys
    clusterState: () => clusterBackup(manager(), clock.now(), password()),
    checkState(file: Buffer) {
      try {
        checkState(decodeBackup(file, manager().view().cluster().unlockKey, password()).state);
      } catch (error) {
        const message = `the cluster's state cannot be read: ${messageOf(error)}; creel backup run makes a new backup`;
        throw new CreelError("operation_failed", { message });
      }
    },
    mayBeOnlyInCluster: async (ref: string) => {
      const { found, silent } = await images.findOnAllNodes(manager(), ref);
      if (found.length === 0 && silent.length > 0) return undefined;
      // Only a multi-platform index proves that a registry has the image. A pull does not: it may have come from a peer.
      return found.some(({ image }) => !/^$|index|list/.test(image.mediaType));
    },
  };
  return serveVolumes(server, environment, volumes.recovered());
}
