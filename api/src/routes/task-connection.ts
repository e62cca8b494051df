import { CreelError } from "@creel/shared";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ApiContext } from "../context.ts";
import type { RouteTable } from "../http/route-table.ts";
import { toStream } from "../http/upgrade.ts";
import { findTask } from "../map/find.ts";

/** `POST /creel/tasks/{id}/connect` makes the connection one to the REST API of the task's node. */
export function taskConnectionRoutes(routes: RouteTable, { cluster }: ApiContext): void {
  routes.upgrade(
    "POST /creel/tasks/:id/connect",
    "deploy:task",
    toStream(async ({ params: { id } }) => {
      const task = findTask(await cluster.view({ linearizable: true }), id);
      const state = task.status?.state;
      const awaitsClient =
        state === TaskState.TASK_STATE_STARTING && task.spec?.container?.runOptions?.startedByClient;
      if (state !== TaskState.TASK_STATE_RUNNING && !awaitsClient)
        throw new CreelError("conflict", { message: `task ${id} is not running` });
      return { raw: true, open: () => cluster.connectToTask(task.id) };
    }),
  );
}
