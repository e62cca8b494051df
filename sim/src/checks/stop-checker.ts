import type { StoreView } from "@creel/manager";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { Availability, CauseKind, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { TASK_LABEL } from "@creel/worker";
import type { World } from "../world.ts";

/** The log's order to stop a task. */
interface Order {
  cause: CauseKind | undefined;
  hadStarted: boolean;
  /** A user has since changed a service or a node, which may itself justify the stop. */
  isOvertaken: boolean;
}

/**
 * Checks that no task is stopped needlessly: a node stops a container only if the log orders it, and a lost node
 * justifies that only if the task has been replaced.
 */
export class StopChecker {
  readonly #world: World;
  readonly #orders = new Map<string, Order>();
  /** How often the container of each task was started. */
  readonly #starts = new Map<string, number>();

  constructor(world: World) {
    this.#world = world;
    world.logChecker.onActions = (actions) => {
      for (const action of actions) this.#note(action);
    };
    for (const machine of world.machines) {
      const { name, engine } = machine;
      const { onStart } = engine;
      engine.onStart = (container) => {
        onStart(container);
        this.#starts.set(taskOf(container), (this.#starts.get(taskOf(container)) ?? 0) + 1);
      };
      machine.onStop = (container) => this.#onStop(name, container);
    }
  }

  #note({ kind }: Action): void {
    if (kind?.$case === "setDesiredState" && kind.value.state > TaskState.TASK_STATE_RUNNING) {
      this.#noteStops(kind.value.taskIds, kind.value.cause?.kind);
    } else if (kind?.$case === "resumeTasks") {
      this.#noteStops(kind.value.replacementIds, kind.value.cause?.kind);
      for (const id of kind.value.taskIds) {
        const order = this.#orders.get(id);
        // the store skips a task that a user's change has removed meanwhile
        if (order && !order.isOvertaken) this.#orders.delete(id);
        else if (order) order.cause = undefined;
      }
    } else if (["putService", "removeService", "putNode"].includes(kind?.$case ?? "")) {
      for (const order of this.#orders.values()) order.isOvertaken = true;
    }
  }

  #noteStops(ids: string[], cause: CauseKind | undefined): void {
    for (const id of ids)
      if (!this.#orders.has(id))
        this.#orders.set(id, { cause, hadStarted: this.#starts.has(id), isOvertaken: false });
  }

  #onStop(machine: string, container: Container): void {
    const id = taskOf(container);
    // a user has restarted it, which ends the task
    if ((this.#starts.get(id) ?? 0) > 1) return;
    const order = this.#orders.get(id);
    // A leader that is cut off steps down only after its successor has been elected.
    const [view] = this.#world.machines
      .flatMap(({ manager }) => (manager?.leading ? manager.view() : []))
      .sort((a, b) => b.index - a.index);
    if (!order) this.#world.fail(`${machine} stops ${container.name}, which the managers want to run`);
    else if (order.cause === CauseKind.CAUSE_NODE_DOWN && order.hadStarted && !order.isOvertaken)
      if (view && couldGoOn(view, id))
        this.#world.fail(`${machine} is back and stops ${container.name}, which nothing has replaced`);
  }
}

function taskOf({ spec }: Container): string {
  return spec?.labels[TASK_LABEL] ?? "";
}

function couldGoOn(view: StoreView, id: string): boolean {
  const task = view.record(id);
  const service = task && view.service(task.serviceId);
  if (!task || !service || task.specVersion !== service.specVersion) return false;
  if (task.desiredState === TaskState.TASK_STATE_REMOVE) return false;
  if (view.node(task.nodeId)?.spec?.availability === Availability.AVAILABILITY_DRAIN) return false;
  const isGlobal = service.spec?.mode?.$case === "global";
  return !view
    .recordsOfService(service.id)
    .filter((other) => (isGlobal ? other.nodeId === task.nodeId : other.slot === task.slot))
    .some(({ createdAt, state }) => createdAt > task.createdAt && state >= TaskState.TASK_STATE_ASSIGNED);
}
