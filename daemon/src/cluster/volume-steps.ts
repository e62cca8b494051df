import { join } from "node:path";
import type { Manager } from "@creel/manager";
import { CreelError } from "@creel/shared";
import { hasRegistry } from "@creel/shared/image-reference";
import { BACKUP_CONFIG_ID, BACKUP_CONFIGS } from "@creel/shared/kinds/backups";
import type { ClusterServer, IdentitySource } from "@creel/shared/tls";
import { serveVolumes } from "@creel/worker";
import { encodeBackup } from "./backup-file.ts";
import type { NodeDependencies } from "./dependencies.ts";
import type { ImageExchange } from "./image-exchange.ts";

/** The parts of a member that backups, restores and moves use. */
export interface MemberParts {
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

/** Lets managers have this node do steps on its volumes. Returns a function that ends the steps. */
export function serveVolumeSteps(dependencies: NodeDependencies, parts: MemberParts): () => Promise<void> {
  const { engine, clock, random, logger, volumes } = dependencies;
  const { server, identity, images, describeNode } = parts;
  const manager = () => {
    const found = parts.manager();
    if (!found) throw new CreelError("worker_not_manager");
    return found;
  };
  const environment = {
    ...{ engine, identity, describeNode, clock, random, dir: volumes.dir, runDir: volumes.runDir },
    logger: logger.child({ part: "volumes" }),
    ensureImage: images.ensure,
    // every node that has a volume can read the repository, and must not get the cluster's keys
    clusterState: () =>
      clusterBackup(
        manager(),
        clock.now(),
        manager().view().of(BACKUP_CONFIGS).get(BACKUP_CONFIG_ID)!.password,
      ),
    isOnlyInCluster: async (ref: string) => {
      const { found } = await images.findOnAllNodes(manager(), ref);
      // Only registries have images for several platforms. A copy from another node counts as pulled too.
      const single = found.filter(({ image }) => !/^$|index|list/.test(image.mediaType));
      return single.some(({ pulled }) => !pulled || !hasRegistry(ref));
    },
  };
  return serveVolumes(server, environment, volumes.recovered());
}
