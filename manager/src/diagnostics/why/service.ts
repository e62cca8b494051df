import { type Millis, maxOf, type Why, type WhyCause } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { encryptionSupportProblem, isEncryptionRequested } from "@creel/shared/network-encryption";
import { hasSchedule, isDormantJob } from "@creel/shared/schedule";
import { restartConditionOf } from "@creel/shared/stack";
import { unfitOf } from "../../orchestration/scheduler/mod.ts";
import { isStablyAsleep, updatePlanOf } from "../../state/feature-state/mod.ts";
import {
  hasFailed,
  isJob,
  isLive,
  isWanted,
  listenersOn,
  portName,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { affinityCauses } from "../causes/affinity.ts";
import { failureText, newCause, nodeName, taskName } from "../causes/format.ts";
import { currentPortFailures, portCauses } from "../causes/ports.ts";
import type { DiagnosticContext } from "../causes/problem.ts";
import { runningText } from "../causes/replicas.ts";
import { awaitedPortText } from "../causes/stuck.ts";
import { crashLogOf, pastCauses, presentCauses, type WhyCache } from "../causes/task.ts";
import { findUnavailableImage } from "../causes/unavailable-image.ts";
import { unhealthySuffix } from "../causes/unhealthy.ts";
import { stuckText, type Verdict, verdictOf } from "../causes/verdict.ts";

const TASKS_NAMED = 3;
/** Per response; the newest are kept. */
const MAX_CAUSES = 50;
const RUNNING = TaskState.TASK_STATE_RUNNING;

/** Explains a service: the state of its update, and the tasks that wait, failed, were restarted or moved. */
export function whyService({ view, now, sources }: DiagnosticContext, service: Service): Why {
  const tasks = view.recordsOfService(service.id);
  // a task that is rejected while it waits for its start stays until the restart delay has passed
  const current = tasks.filter((task) => isLive(task) || (isWanted(task) && hasFailed(task)));
  const cache: WhyCache = new Map();
  const verdict = verdictOf(view, service, now);
  const causes = mergeCauses(
    current.flatMap((task) =>
      taskCauses(view, task, now, cache).map((cause) => ({ ...cause, tasks: [taskName(view, task)] })),
    ),
  );
  causes.push(
    ...mergeCauses(portCauses(view, service)),
    ...(hasSchedule(service.spec) || isDormantJob(service) ? [] : emptySlots(view, service, tasks)),
    ...updateCauses(view, service),
    ...sources.flatMap((source) => source.serviceCauses?.(view, service) ?? []),
    ...affinityCauses(view, service),
    ...takenPorts(view, service),
    ...unencryptedNetworks(view, service),
  );
  const unfit = unfitOf(view, service);
  if (unfit) causes.push(newCause("no-place", service.meta?.updatedAt ?? 0, unfit.text));
  const lostImage = findUnavailableImage(view, service)?.cause;
  if (lostImage) causes.unshift(lostImage);
  causes.sort((a, b) => b.at - a.at);
  return {
    kind: "service",
    id: service.id,
    name: service.spec?.name ?? service.id,
    now,
    summary: summary(view, service, verdict),
    stuck: stuckText(verdict),
    causes: causes.slice(0, MAX_CAUSES),
  };
}

/** Why a task does not run, and whether it was restarted or moved. */
function taskCauses(view: StoreView, task: TaskRecord, now: Millis, cache: WhyCache): WhyCause[] {
  const present = task.state === RUNNING && task.err === "" ? [] : presentCauses(view, task, now, cache);
  const past = pastCauses(view, task).filter(({ code }) => code === "restarted" || code === "moved");
  return [...present, ...past];
}

/** Merges causes with the same text into one, with the newest time. */
function mergeCauses(causes: WhyCause[]): WhyCause[] {
  const groups = Map.groupBy(causes, ({ code, text }) => `${code} ${text}`);
  return [...groups.values()].map((same) => ({
    ...same[0],
    count: same.length,
    tasks: same.flatMap(({ tasks }) => tasks).slice(0, TASKS_NAMED),
    at: maxOf(same.map(({ at }) => at)),
    until: maxOf(same.map(({ until }) => until)),
  }));
}

/** Slots that stay empty because the restart policy does not restart the failed task. */
function emptySlots(view: StoreView, service: Service, tasks: TaskRecord[]): WhyCause[] {
  const slotKey = (task: TaskRecord): number | string => task.slot || task.nodeId;
  const filled = new Set(tasks.filter(isWanted).map(slotKey));
  const failed = tasks.filter((task) => hasFailed(task) && !filled.has(slotKey(task)));
  const condition = restartConditionOf(service.spec);
  return mergeCauses(
    [...Map.groupBy(failed, slotKey).values()].map((slot) => {
      const task = slot.reduce((a, b) => (b.createdAt > a.createdAt ? b : a));
      const text = `failed on ${nodeName(view, task.nodeId)}: ${failureText(task.err)}; its restart policy (${condition}) prevents a restart`;
      return newCause("failed", task.statusAt, text, { ...crashLogOf(task), tasks: [taskName(view, task)] });
    }),
  );
}

/** Published ports that are held by another service, or by a host process on some node. */
function takenPorts(view: StoreView, service: Service): WhyCause[] {
  const awaited = awaitedPortText(view, service);
  if (awaited !== "") return [newCause("port-taken", service.meta?.updatedAt ?? 0, awaited)];
  return service.ports.flatMap((port) =>
    listenersOn(view, port).map(({ hostname, program }) =>
      newCause(
        "port-taken",
        0,
        `${hostname} does not serve port ${portName(port)}: it is in use by ${program || "another program"}`,
      ),
    ),
  );
}

/** Networks that are to be encrypted, and are not yet. */
function unencryptedNetworks(view: StoreView, { spec }: Service): WhyCause[] {
  const networks = (spec?.task?.networks ?? []).flatMap(({ target }) => view.network(target) ?? []);
  const failure = encryptionSupportProblem(view.nodes());
  return networks.flatMap((network) =>
    failure && isEncryptionRequested(network) && !network.encrypted
      ? newCause("not-encrypted", 0, `network ${network.spec.name} is not encrypted yet: ${failure}`)
      : [],
  );
}

function updateCauses(view: StoreView, service: Service): WhyCause[] {
  const status = service.updateStatus;
  if (!status || status.state === "") return [];
  const { percent, replicas } = updatePlanOf(view, service).canary ?? {};
  if (status.state === "updating" && percent !== undefined && replicas !== undefined)
    return [
      newCause(
        "update",
        status.startedAt,
        `its canary gets ${percent}% of the visitors until it is promoted`,
      ),
    ];
  const failed = status.state === "rollback_completed" ? undefined : view.record(status.taskId ?? "");
  const earlier = status.failure ? `; the update had failed: ${failureText(status.failure)}` : "";
  const cause = failed?.err ? `: ${taskName(view, failed)}: ${failureText(failed.err)}` : earlier;
  const code = status.state.endsWith("paused") ? "update-paused" : "update";
  return [
    newCause(code, status.completedAt || status.startedAt, `${status.message}${cause}`, crashLogOf(failed)),
  ];
}

function summary(view: StoreView, service: Service, { replicas }: Verdict): string {
  const name = service.spec?.name ?? service.id;
  const { running, completed } = replicas;
  if (isJob(service)) return `${name}: ${plural(completed, "task")} completed, ${running} running`;
  if (service.stopped) return `${name}: stopped; start it with creel compose start`;
  if (isStablyAsleep(view, service)) return `${name}: asleep`;
  const notServing = currentPortFailures(view, service).length;
  return `${name}: ${runningText(replicas)}${unhealthySuffix(view, service)}${notServing > 0 ? `, ${notServing} not serving` : ""}`;
}
