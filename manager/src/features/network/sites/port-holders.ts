// Finds other programs that occupy the proxy's ports.
import { PortConfig } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isDown, listenersOn, type PortHolder, type StoreView } from "../../../state/store/mod.ts";

const PROXY = "creel-proxy";
const MAX_NAMED = 3;

/** The nodes on which another program listens on the port, so that they serve no routes there. */
export function holdersOf(view: StoreView, port: number): PortHolder[] {
  const config = PortConfig.fromPartial({ protocol: "tcp", targetPort: port, publishedPort: port });
  return listenersOn(view, config).filter(({ program }) => program !== PROXY);
}

/**
 * Explains why no node can serve routes on the port; empty if some node may. `publisher` is the service that publishes the
 * port.
 */
export function describePortConflict(view: StoreView, port: number, publisher: string | undefined): string {
  if (publisher !== undefined)
    return `no routes are served on port ${port}, as service ${publisher} publishes it`;
  // an unknown program may be the proxy
  const holders = holdersOf(view, port).filter(({ program }) => program !== "");
  if (holders.length === 0 || holders.length < view.nodes().filter((node) => !isDown(node)).length) return "";
  const named = holders.slice(0, MAX_NAMED).map(({ hostname, program }) => `${program} on ${hostname}`);
  return `no routes are served on port ${port}, because another program is using it on every node (${named.join(", ")}): stop it, and Creel takes over the port`;
}
