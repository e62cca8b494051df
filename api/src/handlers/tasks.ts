import { invalid } from "@creel/shared";
import { anyOf, labelsMatch } from "@creel/shared/filters";
import { type Task, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { taskName } from "@creel/shared/task-template";
import type { ClusterView } from "../backend/backend.ts";
import type { ApiContext } from "../context.ts";
import { booleanFilter, parseFilters } from "../http/filters.ts";
import { text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { findTask } from "../map/find.ts";
import { desiredState, toTask } from "../map/task.ts";

const FILTERS = ["_up-to-date", "desired-state", "id", "label", "name", "node", "runtime", "service"];
const DESIRED: Record<string, (state: number) => boolean> = {
  running: (state) => state <= TaskState.TASK_STATE_RUNNING,
  shutdown: (state) => state > TaskState.TASK_STATE_RUNNING,
  accepted: (state) => state === TaskState.TASK_STATE_ACCEPTED,
};

export function taskHandlers(rest: RestTable, context: ApiContext): void {
  const { cluster } = context;

  rest.add("GET /tasks", "read:task", async (request) => {
    const filters = parseFilters(text(request.query, "filters"), FILTERS);
    const upToDate = booleanFilter(filters, "_up-to-date");
    for (const state of filters.get("desired-state") ?? []) {
      if (!DESIRED[state]) {
        throw invalid(`invalid filter 'desired-state=${state}': use running, shutdown or accepted`);
      }
    }
    const view = await cluster.view({ linearizable: true });
    const serviceNames = filters.get("service");
    const services =
      serviceNames && idsOf(view.services(), serviceNames, (service) => service.spec?.name ?? "");
    const nodeNames = filters.get("node")?.map((node) => (node === "self" ? cluster.local().id : node));
    const nodes = nodeNames && idsOf(view.nodes(), nodeNames, (node) => node.description?.hostname ?? "");
    const candidates = services ? services.flatMap((id) => view.tasksOfService(id)) : view.tasks();
    return candidates
      .filter(
        (task) =>
          isListed(view, task) &&
          (nodes === undefined || nodes.includes(task.nodeId)) &&
          anyOf(filters, "id", (id) => task.id.startsWith(id)) &&
          anyOf(filters, "name", (name) => taskName(task).startsWith(name)) &&
          labelsMatch(filters, "label", task.serviceLabels) &&
          anyOf(filters, "desired-state", (state) => DESIRED[state]!(desiredState(task))) &&
          anyOf(filters, "runtime", (runtime) => (task.spec?.runtime || "container") === runtime) &&
          (upToDate === undefined || upToDate === isUpToDate(view, task)),
      )
      .map((task) => toTask(task, (id) => view.network(id)));
  });

  rest.add("GET /tasks/:id", "read:task", async (request) => {
    const view = await cluster.view({ linearizable: true });
    return toTask(findTask(view, request.params.id), (id) => view.network(id));
  });
}

/**
 * A removed service's tasks are listed only until they have exited. `docker stack rm --detach=false` counts
 * the responses that contain a finished task, and hangs once the count exceeds the number of tasks.
 */
function isListed(view: ClusterView, { serviceId, status }: Task): boolean {
  const hasEnded = (status?.state ?? 0) > TaskState.TASK_STATE_RUNNING;
  return !hasEnded || view.service(serviceId) !== undefined;
}

/** The ids of the objects that match one of `references`: a name, an id or its prefix. */
function idsOf<T extends { id: string }>(
  objects: T[],
  references: string[],
  nameOf: (object: T) => string,
): string[] {
  return objects
    .filter((object) => references.some((ref) => object.id.startsWith(ref) || nameOf(object) === ref))
    .map(({ id }) => id);
}

function isUpToDate(view: ClusterView, task: Task): boolean {
  const service = view.service(task.serviceId);
  return service?.jobStatus
    ? service.jobStatus.iteration === task.jobIteration
    : service?.specVersion === task.specVersion;
}
