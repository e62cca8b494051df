// A disconnected worker knows only the managers' old addresses. The managers may have moved or been replaced since, so the
// leader sends the current addresses to every worker that is not ready.
import { type Clock, sleep } from "@creel/shared";
import {
  type AnnouncementsServer,
  AnnouncementsService,
} from "@creel/shared/gen/cluster/v1/announcements.ts";
import { type Node, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { NodeConnector, NodeServer } from "@creel/shared/tls";
import { isReady, type StoreView } from "../state/store/mod.ts";
import { nodeAddress, openNode } from "./grpc/addresses.ts";

const INTERVAL_MS = 3_000;
const CALL_TIMEOUT_MS = 2_000;
const MAX_MANAGERS = 20;

/** The part of a manager that announcements read. */
interface Announcer {
  readonly leading: boolean;
  managers(): { addr: string }[];
  view(): StoreView;
}

/** Serves the RPC by which the leader sends this node the managers' addresses. */
export function serveAnnouncements(server: NodeServer, onManagers: (addrs: string[]) => void): void {
  const service: AnnouncementsServer = {
    announce({ request }, done) {
      onManagers(request.managers.slice(0, MAX_MANAGERS));
      done(null, {});
    },
  };
  server.add(AnnouncementsService, service, { announce: [NodeRole.NODE_ROLE_MANAGER] });
}

/** Announces the managers' addresses while this node leads, until `signal` aborts. */
export async function announce(
  currentManager: () => Announcer | undefined,
  peers: NodeConnector,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  async function notify(node: Node, managers: string[]): Promise<void> {
    using peer = openNode<AnnouncementsServer>(peers, AnnouncementsService, node, CALL_TIMEOUT_MS);
    // the node is down; the next round tries again
    await peer.calls.announce({ managers }).catch(() => {});
  }
  while (!signal.aborted) {
    const manager = currentManager();
    if (manager?.leading) {
      const managers = manager.managers().map(({ addr }) => addr);
      const workers = manager
        .view()
        .nodes()
        .filter((node) => !node.manager);
      const disconnected = workers.filter((node) => !isReady(node) && nodeAddress(node) !== "");
      await Promise.all(disconnected.map((node) => notify(node, managers)));
    }
    await sleep(clock, INTERVAL_MS, signal);
  }
}
