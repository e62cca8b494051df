// A service that only other services call has no page to load. Its ports show whether callers will find the new version.
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { readyTasks, type StoreView, type TaskRecord } from "../../store/mod.ts";
import type { Nodes } from "./nodes.ts";

/** From here on, Linux picks ports at random. */
const FIRST_EPHEMERAL_PORT = 32_768;

export interface PortChange {
  /** It listens on other ports, so it has finished starting. */
  hasMoved: boolean;
  /** Follows the name of the task or service. */
  text: string;
}

/** Undefined if the new task listens on one of the old one's ports, or if that is unknown. */
export async function portChange(
  view: StoreView,
  nodes: Nodes,
  old: TaskRecord | undefined,
  fresh: TaskRecord | undefined,
): Promise<PortChange | undefined> {
  if (!old || !fresh) return undefined;
  const [before, now] = await Promise.all(
    [old, fresh].map(({ id, nodeId }) => nodes.listeningPorts(view.node(nodeId), id)),
  );
  const expected = before?.filter((port) => port < FIRST_EPHEMERAL_PORT) ?? [];
  if (!now || expected.length === 0 || now.some((port) => before?.includes(port))) return undefined;
  const others = now.filter((port) => port < FIRST_EPHEMERAL_PORT);
  return others.length > 0
    ? { hasMoved: true, text: `listens on port ${others.join(", ")} instead of ${expected.join(", ")}` }
    : { hasMoved: false, text: `does not listen on port ${expected.join(", ")}, or only on localhost` };
}

/** Describes the first of the services whose new version serves without the old one's ports. */
export async function lostPort(
  view: StoreView,
  nodes: Nodes,
  services: Service[],
): Promise<string | undefined> {
  for (const service of services) {
    const { old, fresh } = readyTasks(view, service);
    const change = await portChange(view, nodes, old[0], fresh[0]);
    if (change) return `${service.spec.name} ${change.text}`;
  }
  return undefined;
}
