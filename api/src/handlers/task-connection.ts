import { once } from "node:events";
import type { Duplex } from "node:stream";
import { CreelError, messageOf } from "@creel/shared";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { ApiContext } from "../context.ts";
import type { Hijack } from "../http/hijack.ts";
import { text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { toStream } from "../http/upgrade.ts";
import { findNode, findTask } from "../map/find.ts";

const CONNECT_TIMEOUT_MS = 10_000;

/** The REST routes that tunnel a connection to the REST API on a task's or volume's node. */
export function taskConnectionHandlers(rest: RestTable, { cluster }: ApiContext): void {
  rest.upgrade(
    "POST /creel/tasks/:id/connect",
    "deploy:task",
    toStream(async ({ params: { id } }) => {
      const view = await cluster.view({ linearizable: true });
      const task = findTask(view, id);
      const state = task.status?.state;
      if (state !== TaskState.TASK_STATE_RUNNING && state !== TaskState.TASK_STATE_STARTING)
        throw new CreelError("conflict", { message: `task ${id} is not running` });
      const node = view.node(task.nodeId) ?? { id: task.nodeId };
      return await whenConnected((await cluster.requireManager()).connectToTask(task.id), hostnameOf(node));
    }),
  );

  rest.upgrade(
    "POST /creel/volumes/:name/connect",
    "admin:volume",
    toStream(async ({ params: { name }, query }) => {
      const node = findNode(
        await cluster.view({ linearizable: true }),
        text(query, "node"),
        cluster.local().id,
      );
      return await whenConnected(
        (await cluster.requireManager()).connectToVolume(node.id, name),
        hostnameOf(node),
      );
    }),
  );
}

/** Waits for the node before the upgrade: afterwards no error could reach the client. */
async function whenConnected(connection: Duplex, node: string): Promise<Hijack> {
  const signal = AbortSignal.timeout(CONNECT_TIMEOUT_MS);
  // errors are reported by `once`, and later by the proxy, which closes the client's connection
  connection.on("error", () => {});
  try {
    await once(connection, "connect", { signal });
  } catch (cause) {
    connection.destroy();
    const message = signal.aborted
      ? `no response within ${CONNECT_TIMEOUT_MS / 1000} seconds`
      : messageOf(cause);
    throw new CreelError("remote_unreachable", { addr: node, message }, { cause });
  }
  return { raw: true, open: async () => connection };
}
