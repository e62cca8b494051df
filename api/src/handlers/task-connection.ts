import { CreelError } from "@creel/shared";
import { type Feature, requireFeatures } from "@creel/shared/features";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ApiContext } from "../context.ts";
import { text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { toStream } from "../http/upgrade.ts";
import { findNode, findTask } from "../map/find.ts";

const VOLUME_COPIES: Feature = { what: "copying files of a volume", level: 3, everywhere: true };

/** The REST routes that make the connection one to the REST API of the node of a task, or of a volume. */
export function taskConnectionHandlers(rest: RestTable, { cluster }: ApiContext): void {
  rest.upgrade(
    "POST /creel/tasks/:id/connect",
    "deploy:task",
    toStream(async ({ params: { id } }) => {
      const task = findTask(await cluster.view({ linearizable: true }), id);
      const state = task.status?.state;
      if (state !== TaskState.TASK_STATE_RUNNING && state !== TaskState.TASK_STATE_STARTING)
        throw new CreelError("conflict", { message: `task ${id} is not running` });
      return { raw: true, open: async () => (await cluster.requireManager()).connectToTask(task.id) };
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
      requireFeatures([VOLUME_COPIES], [node]);
      return { raw: true, open: async () => (await cluster.requireManager()).connectToVolume(node.id, name) };
    }),
  );
}
