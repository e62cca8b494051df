import { CreelError, createPromiseClient, type PromiseClient } from "@creel/shared";
import {
  type Chunk,
  NodeStreamsClient,
  type NodeStreamsServer,
  NodeStreamsService,
  type TaskLogsRequest,
} from "@creel/shared/gen/cluster/v1/control.ts";
import type { SearchLogsRequest } from "@creel/shared/gen/engine/v1/logs.ts";
import { connect, type IdentitySource } from "@creel/shared/tls";
import type { StoreView } from "../../state/store/mod.ts";
import { nodeAddress } from "./addresses.ts";

/** How long a node may take to answer. After that, keepalive pings detect its loss. */
const CONNECT_TIMEOUT_MS = 3000;

/** Streams a task's log from the node that runs it until `signal` aborts. A task without a node has no log. */
export async function* taskLogs(
  request: TaskLogsRequest,
  view: StoreView,
  identity: IdentitySource,
  signal: AbortSignal,
): AsyncGenerator<{ data: Uint8Array; raw: boolean }> {
  const task = view.record(request.taskId);
  if (!task) throw new CreelError("no_such_task", { id: request.taskId });
  if (task.nodeId === "") return;
  yield* streamFromNode(task.nodeId, view, identity, (calls) => calls.logs(request, { signal }));
}

/** Streams the logs of several tasks from one node until `signal` aborts. */
export function searchLogs(
  request: SearchLogsRequest,
  view: StoreView,
  identity: IdentitySource,
  signal: AbortSignal,
): AsyncGenerator<Chunk> {
  return streamFromNode(request.nodeId, view, identity, (calls) => calls.searchLogs(request, { signal }));
}

async function* streamFromNode(
  nodeId: string,
  view: StoreView,
  identity: IdentitySource,
  call: (calls: PromiseClient<NodeStreamsServer>) => AsyncIterable<Chunk>,
): AsyncGenerator<Chunk> {
  const node = view.node(nodeId);
  const addr = node ? nodeAddress(node) : "";
  if (addr === "") throw new CreelError("no_such_node", { id: nodeId });
  using client = connect(NodeStreamsClient, addr, identity, { nodeId });
  await waitForConnection(client, addr);
  yield* call(createPromiseClient(client, NodeStreamsService, addr, 0));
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
