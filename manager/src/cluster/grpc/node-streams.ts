import type { Duplex } from "node:stream";
import { CreelError, createPromiseClient, type PromiseClient } from "@creel/shared";
import { byteStream } from "@creel/shared/byte-stream";
import {
  type Chunk,
  NodeStreamsClient,
  type NodeStreamsServer,
  NodeStreamsService,
} from "@creel/shared/gen/cluster/v1/control.ts";
import { connect } from "@creel/shared/tls";
import type { StoreView } from "../../state/store/mod.ts";
import type { CoreContext } from "../context.ts";
import { nodeAddress } from "./addresses.ts";

/** How long a node may take to answer. After that, keepalive pings detect its loss. */
const CONNECT_TIMEOUT_MS = 3000;

/** The id of the task's node; empty if it has none yet. */
export function nodeOfTask(view: StoreView, id: string): string {
  const task = view.record(id);
  if (!task) throw new CreelError("no_such_task", { id });
  return task.nodeId;
}

/**
 * Connects to the REST API of a node, limited to the container of a task, or to one that has only a volume. Like a socket, the
 * connection emits `connect` once the node has responded.
 */
export function connectToApi(
  { replica, identity }: CoreContext,
  nodeId: string,
  subject: { taskId: string; volume: string },
): Duplex {
  const client = connect(NodeStreamsClient, requireAddress(replica.view(), nodeId), identity, { nodeId });
  const call = client.api();
  call.write({ ...subject, data: Buffer.alloc(0) });
  const connection = byteStream(call);
  connection.once("close", () => client.close());
  client.waitForReady(Infinity, (error) => error ?? connection.emit("connect"));
  return connection;
}

/** Makes a streaming call on a connection of its own. */
export async function* streamFromNode(
  { replica, identity }: CoreContext,
  nodeId: string,
  call: (calls: PromiseClient<NodeStreamsServer>) => AsyncIterable<Chunk>,
): AsyncGenerator<Chunk> {
  const addr = requireAddress(replica.view(), nodeId);
  using client = connect(NodeStreamsClient, addr, identity, { nodeId });
  await waitForConnection(client, addr);
  yield* call(createPromiseClient(client, NodeStreamsService, addr, 0));
}

function requireAddress(view: StoreView, nodeId: string): string {
  const node = view.node(nodeId);
  const addr = node ? nodeAddress(node) : "";
  if (addr === "") throw new CreelError("no_such_node", { id: nodeId });
  return addr;
}

function waitForConnection(client: NodeStreamsClient, addr: string): Promise<void> {
  return new Promise((resolve, reject) => {
    client.waitForReady(Date.now() + CONNECT_TIMEOUT_MS, (error) => {
      const message = `no response within ${CONNECT_TIMEOUT_MS / 1000} seconds`;
      if (error) reject(new CreelError("remote_unreachable", { addr, message }, { cause: error }));
      else resolve();
    });
  });
}
