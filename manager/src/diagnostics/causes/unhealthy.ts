import type { Millis, WhyCause } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { HEALTH_RECORDS } from "@creel/shared/kinds/health";
import { nextRestart, restartObstacle } from "../../orchestration/loops/health/restarts.ts";
import { candidateTasks } from "../../orchestration/loops/lost-tasks.ts";
import { isSpared, isUnhealthy } from "../../state/feature-state/mod.ts";
import { isReady, type StoreView, type TaskRecord } from "../../state/store/mod.ts";
import { failureText, newCause, nodeName } from "./format.ts";

const OBSTACLES = {
  label: "the label creel.health.restart prevents a restart",
  policy: "its restart policy prevents a restart",
};

interface Outlook {
  backends: Set<string>;
  next: ReturnType<typeof nextRestart>;
}

/** Cached, since all replicas of a large service may be unhealthy at once. */
const outlooks = new WeakMap<StoreView, Map<string, Outlook>>();

function outlookOf(view: StoreView, service: Service, now: Millis): Outlook {
  return outlooks
    .getOrInsertComputed(view, () => new Map())
    .getOrInsertComputed(service.id, () => {
      const record = view.of(HEALTH_RECORDS).get(service.id);
      const backends = new Set(candidateTasks(view, service).map(({ id }) => id));
      return { backends, next: record && nextRestart(view, service, record, now) };
    });
}

/** Why a running task is unhealthy, whether it gets traffic, and what happens to it next. */
export function unhealthyCause(view: StoreView, task: TaskRecord, now: Millis): WhyCause {
  const service = view.service(task.serviceId);
  const failure = `${failureText(task.err)} on ${nodeName(view, task.nodeId)}`;
  if (!service || !isSpared(view, task))
    return newCause("unhealthy", task.statusAt, `${failure}; it is being stopped`);
  const { backends, next } = outlookOf(view, service, now);
  const traffic = backends.has(task.id)
    ? "it stays in rotation, as no replica is healthy"
    : "it is out of rotation";
  const record = view.of(HEALTH_RECORDS).get(service.id);
  const obstacle = restartObstacle(view, service, task, now);
  const isNext = !record || next?.taskId === task.id;
  const restart = obstacle
    ? OBSTACLES[obstacle]
    : `unless it recovers, it is restarted${isNext ? "" : " once the restarts before it have succeeded"}`;
  const since = record?.tasks.find(({ id }) => id === task.id)?.since ?? task.statusAt;
  return newCause("unhealthy", since, `${failure}; ${traffic}; ${restart}`, {
    until: (isNext && next?.at) || 0,
  });
}

/** A suffix for the number of a service's running tasks, which does not include the unhealthy ones. */
export function unhealthySuffix(view: StoreView, { id }: Service): string {
  const { length } = view
    .recordsOfService(id)
    .filter((task) => isUnhealthy(task) && isReady(view.node(task.nodeId)));
  return length > 0 ? `, ${length} unhealthy` : "";
}
