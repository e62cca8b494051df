import type { PortConfig } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isDown } from "./node-state.ts";
import { isIngress } from "./published-ports.ts";
import type { StoreView } from "./view.ts";

/** A host process that occupies a port on its node. */
export interface PortHolder {
  nodeId: string;
  hostname: string;
  /** Empty if it is not known. */
  program: string;
}

/** Host processes that listen on a routing mesh port, on all addresses. Their nodes do not serve that port for the service. */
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
