import type { PortConfig } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isDown } from "./node-state.ts";
import { isIngress } from "./published-ports.ts";
import type { StoreView } from "./view.ts";

/** A program that has a port of its node for itself. */
export interface PortHolder {
  nodeId: string;
  hostname: string;
  /** Empty if it is not known. */
  program: string;
}

/** The port with its protocol: `80/tcp`. */
export function portName({ publishedPort, protocol }: PortConfig): string {
  return `${publishedPort}/${protocol}`;
}

/**
 * Programs that listen on a port of the routing mesh, on all addresses of their nodes. These nodes do not answer for the
 * service.
 */
export function listenersOn(view: StoreView, port: PortConfig): PortHolder[] {
  if (port.publishedPort === 0 || !isIngress(port)) return [];
  return view.nodes().flatMap((node) => {
    const { listeners = [], hostname = node.id } = node.description ?? {};
    const found = listeners.find(
      (listener) =>
        listener.port === port.publishedPort &&
        listener.protocol === port.protocol &&
        listener.address === "",
    );
    return found && !isDown(node) ? [{ nodeId: node.id, hostname, program: found.program }] : [];
  });
}
