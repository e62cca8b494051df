import assert from "node:assert/strict";
import { Service, Task, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ClusterView } from "../src/backend/backend.ts";
import { toService } from "../src/map/service.ts";
import { toTask } from "../src/map/task.ts";
import { noCluster, startApi } from "./support.ts";

describe("the list of tasks", () => {
  it("has a removed service's tasks only until they have ended", async () => {
    const task = (id: string, serviceId: string, state: TaskState) =>
      Task.fromPartial({ id, serviceId, spec: { container: {} }, status: { state } });
    const view = {
      tasks: () => [
        task("history", "web", TaskState.TASK_STATE_FAILED),
        task("stopping", "removed", TaskState.TASK_STATE_RUNNING),
        task("completed", "removed", TaskState.TASK_STATE_COMPLETE),
        task("stopped", "removed", TaskState.TASK_STATE_SHUTDOWN),
      ],
      service: (id: string) => (id === "web" ? Service.fromPartial({ id }) : undefined),
    } as ClusterView;
    const api = await startApi(undefined, undefined, { ...noCluster, view: async () => view });
    const { text } = await api.call("GET", "/tasks").finally(() => api.close());
    assert.deepEqual(
      JSON.parse(text).map(({ ID }: { ID: string }) => ID),
      ["history", "stopping"],
    );
  });

  it("has the amounts of resources that are not set, and a service the start of its update", () => {
    const none = { NanoCPUs: 0, MemoryBytes: 0 };
    const { Spec } = toTask(Task.fromPartial({ spec: { container: {} } }), () => undefined);
    assert.deepEqual(JSON.parse(JSON.stringify(Spec.Resources)), { Limits: none, Reservations: none });
    const service = Service.fromPartial({
      meta: { updatedAt: 1000 },
      spec: { task: { container: {} } },
      updateStatus: { state: "rollback_started" },
    });
    assert.equal(
      toService(service, () => undefined, false).UpdateStatus?.StartedAt,
      "1970-01-01T00:00:01.000Z",
    );
  });
});

describe("a task's timestamp", () => {
  const timestampOf = (state: TaskState): number => {
    const task = Task.fromPartial({
      spec: { container: {} },
      runningSince: 1_000,
      status: { state, timestamp: 9_000 },
    });
    return Date.parse(toTask(task, () => undefined).Status.Timestamp);
  };

  it("is when it reached its state, whatever its node has reported since", () => {
    assert.equal(timestampOf(TaskState.TASK_STATE_RUNNING), 1_000);
    assert.equal(timestampOf(TaskState.TASK_STATE_FAILED), 9_000);
  });
});
