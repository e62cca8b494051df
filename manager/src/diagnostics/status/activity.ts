import type { NonEmpty } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import type { Activity } from "@creel/shared/api/overview";
import type { Subject } from "@creel/shared/api/status";
import { CauseKind, type Node, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { MAX_ACTIVITY } from "@creel/shared/overview";
import {
  type Change,
  type ChangeSet,
  hasFailed,
  isDown,
  isReady,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { nodeName, taskName, terminationText } from "../causes/format.ts";
import { serviceSubject } from "../causes/problem.ts";
import { scaleCauseText, scaleChangeBetween } from "../causes/scaling.ts";
import { nodeSubject } from "./nodes.ts";

const MAX_TEXT = 500;

/** Recent events in readable form, and restart counts per service. Held in memory since this manager's start. */
export class ActivityLog {
  #entries: Activity[] = [];
  #count = 0;
  /** By service id. */
  readonly restarts = new Map<string, number>();

  /** The number of all entries so far. */
  get count(): number {
    return this.#count;
  }

  /** The retained entries after the first `count`. */
  after(count: number): Activity[] {
    return count >= this.#count ? [] : this.#entries.slice(Math.max(count - this.#count, -MAX_ACTIVITY));
  }

  changed({ nodes, services, tasks, time }: ChangeSet, view: StoreView): void {
    const add = (Subject: Subject, text: string | undefined, Failure: boolean) => {
      if (text === undefined) return;
      this.#entries.push({
        At: new Date(time).toISOString(),
        Subject,
        Text: text.slice(0, MAX_TEXT),
        Failure,
      });
      this.#count++;
    };
    for (const change of nodes.values()) {
      const { before, after } = change;
      add(nodeSubject(after ?? before), nodeText(change), !!after && isDown(after) && !isDown(before));
    }
    for (const [id, change] of services) {
      const { before, after } = change;
      if (!after) this.restarts.delete(id);
      const status = after?.updateStatus;
      const failed =
        status?.state.endsWith("paused") || (status?.state === "rollback_started" && status.failure);
      add(serviceSubject(after ?? before), serviceText(change), Boolean(failed));
    }
    for (const group of this.#notableTasks(tasks.values())) {
      const task = group[0];
      const more = group.length > 1 ? ` (and ${plural(group.length - 1, "more task")})` : "";
      const isRunning = task.state === TaskState.TASK_STATE_RUNNING;
      const what = isRunning ? `runs on ${nodeName(view, task.nodeId)}` : terminationText(view, task);
      const subject: Subject = { Kind: "service", ID: task.serviceId, Name: task.group.serviceName };
      const text =
        isRunning && more
          ? `${group.length} tasks of ${subject.Name} have started`
          : `${taskName(view, task)} ${what}${more}`;
      add(subject, text, hasFailed(task));
    }
    if (this.#entries.length > 2 * MAX_ACTIVITY) this.#entries = this.#entries.slice(-MAX_ACTIVITY);
  }

  /** The tasks that have started, completed or failed, grouped by service and state. Also updates the restart counts. */
  #notableTasks(changes: Iterable<Change<TaskRecord>>): NonEmpty<TaskRecord>[] {
    const notable: TaskRecord[] = [];
    for (const { before, after } of changes) {
      if (!after || after.state === before?.state) continue;
      const { serviceId, state, madeBy } = after;
      if (!before && madeBy?.kind === CauseKind.CAUSE_RESTART)
        this.restarts.set(serviceId, (this.restarts.get(serviceId) ?? 0) + 1);
      const hasExited = state === TaskState.TASK_STATE_COMPLETE || hasFailed(after);
      if (hasExited || state === TaskState.TASK_STATE_RUNNING) notable.push(after);
    }
    return [...Map.groupBy(notable, ({ serviceId, state }) => `${serviceId} ${state}`).values()];
  }
}

function nodeText({ before, after }: Change<Node>): string | undefined {
  if (!after) return `${hostnameOf(before)} was removed`;
  if (!before) return undefined;
  const name = hostnameOf(after);
  if (isDown(after) && !isDown(before)) return `${name} is down: ${after.status?.message}`;
  if (isReady(after) && !isReady(before)) return `${name} is ready`;
  if (after.spec?.role !== before.spec?.role)
    return `${name} was ${after.spec?.role ? "promoted" : "demoted"}`;
  const { availability = 0 } = after.spec ?? {};
  if (availability === before.spec?.availability) return undefined;
  return `${name} was ${["activated", "paused", "drained"][availability]}`;
}

function serviceText({ before, after }: Change<Service>): string | undefined {
  const name = (after ?? before).spec?.name;
  if (!before || !after) return `${name} was ${after ? "created" : "removed"}`;
  const status = after.updateStatus;
  if (status?.state && status.state !== before.updateStatus?.state) return `${name}: ${status.message}`;
  const image = ({ spec }: Service) => spec?.task?.container?.image.split("@")[0];
  if (image(after) !== image(before)) return `${name} was updated to ${image(after)}`;
  if (after.specVersion !== before.specVersion) return `${name} was updated`;
  const replicas = ({ spec }: Service) => (spec?.mode?.$case === "replicated" ? spec.mode.value.replicas : 0);
  if (replicas(after) === replicas(before)) return undefined;
  const scaled = scaleChangeBetween(before, after);
  const cause = scaled ? `: ${scaleCauseText(scaled)}` : "";
  return `${name} was scaled from ${replicas(before)} to ${replicas(after)}${cause}`;
}
