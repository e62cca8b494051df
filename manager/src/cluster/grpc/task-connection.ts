import type { Duplex } from "node:stream";
import { CreelError } from "@creel/shared";
import { byteStream } from "@creel/shared/byte-stream";
import { NodeStreamsClient } from "@creel/shared/gen/cluster/v1/control.ts";
import { connect, type IdentitySource } from "@creel/shared/tls";
import type { StoreView } from "../../state/store/mod.ts";
import { nodeAddress } from "./addresses.ts";

/** Connects to the REST API of the node that runs the task; the API is limited to the task's container. */
export function connectToTask(taskId: string, view: StoreView, identity: IdentitySource): Duplex {
  const task = view.record(taskId);
  if (!task) throw new CreelError("no_such_task", { id: taskId });
  return connectToApi(task.nodeId, { taskId, volume: "" }, view, identity);
}

/**
 * Connects to the REST API of a node, limited to the container of a task, or to one that has only a volume. Like a socket, the
 * connection emits `connect` once the node has answered.
 */
export function connectToApi(
  nodeId: string,
  subject: { taskId: string; volume: string },
  view: StoreView,
  identity: IdentitySource,
): Duplex {
  const node = view.node(nodeId);
  const addr = node ? nodeAddress(node) : "";
  if (addr === "") throw new CreelError("no_such_node", { id: nodeId });
  const client = connect(NodeStreamsClient, addr, identity, { nodeId });
  const call = client.api();
  call.write({ ...subject, data: Buffer.alloc(0) });
  const connection = byteStream(call);
  connection.once("close", () => client.close());
  client.waitForReady(Infinity, (error) => error ?? connection.emit("connect"));
  return connection;
}
