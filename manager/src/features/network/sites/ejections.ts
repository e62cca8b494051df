// Records and reports the replicas that proxies have ejected. Each proxy decides by itself, and the managers stop no task for it.
import { type Millis, minOf } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { EJECTED_TASKS } from "@creel/shared/kinds/site-failures";
import { nodeName, taskName } from "../../../diagnostics/causes/format.ts";
import { type DetectedProblem, serviceSubject } from "../../../diagnostics/causes/problem.ts";
import type { ServiceHealth } from "../../../diagnostics/status/services.ts";
import { acceptsTraffic, type StoreView, stackOf, type TaskRecord } from "../../../state/store/mod.ts";

/** A replica that passes one of its first two trials triggers no alert. */
const ALERT_DELAY_MS = 60_000;
const TASKS_NAMED = 3;

/** Makes the records match `reported`, the task ids from all proxies. */
export function ejectionWrites(view: StoreView, reported: string[], now: Millis): ObjectWrite[] {
  const recorded = view.of(EJECTED_TASKS);
  const ejected = new Set(reported.filter((id) => servingTask(view, id)));
  return [
    ...[...ejected]
      .filter((id) => !recorded.get(id))
      .map((id) => EJECTED_TASKS.put({ id, meta: undefined, since: now })),
    ...recorded
      .list()
      .filter(({ id }) => !ejected.has(id))
      .map(({ id }) => EJECTED_TASKS.remove(id)),
  ];
}

/** One problem for each service with ejected replicas. Marks its entry in `services` as degraded. */
export function ejectionProblems(view: StoreView, services: ServiceHealth[]): DetectedProblem[] {
  const all = view
    .of(EJECTED_TASKS)
    .list()
    .flatMap(({ id, since }) => {
      const task = servingTask(view, id);
      return task ? [{ task, since, name: taskName(view, task) }] : [];
    });
  const byService = Map.groupBy(all, ({ task }) => task.serviceId);
  return services.flatMap((health): DetectedProblem[] => {
    const { service } = health;
    const ejected = byService.get(service.id)?.sort((a, b) => a.task.slot - b.task.slot) ?? [];
    const [first] = ejected;
    if (!first) return [];
    if (health.state !== "down") health.state = "degraded";
    const names = ejected
      .slice(0, TASKS_NAMED)
      .map(({ task, name }) => `${name} on ${nodeName(view, task.nodeId)}`);
    const more = ejected.length > TASKS_NAMED ? ` and ${ejected.length - TASKS_NAMED} more` : "";
    const subject = serviceSubject(service);
    return [
      {
        ID: `ejected/${service.id}`,
        Kind: "replica-ejected",
        Severity: "warning",
        Subject: subject,
        Summary: `${names.join(", ")}${more} ${ejected.length === 1 ? "fails requests, and is" : "fail requests, and are"} out of rotation`,
        since: minOf(ejected.map(({ since }) => since)),
        alertDelay: ALERT_DELAY_MS,
        silencedWith: [stackOf(service) ?? subject.Name],
        causes: () => [
          "other replicas of the same version succeed; an ejected one keeps running, and returns once a trial request succeeds",
          `see its log with creel service logs ${first.task.id}, or replace it with creel restart ${first.name}`,
        ],
      },
    ];
  });
}

function servingTask(view: StoreView, id: string): TaskRecord | undefined {
  const task = view.record(id);
  return task && acceptsTraffic(task) ? task : undefined;
}
