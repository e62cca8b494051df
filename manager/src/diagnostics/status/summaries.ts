import type { NodeSummary, ServiceSummary, StackSummary, TaskSummary } from "@creel/shared/api/overview";
import { type Node, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { DEPLOYMENTS, hasEnded } from "@creel/shared/kinds/deployment";
import { hostnameOf } from "@creel/shared/node-name";
import { addressesOf, policyOf } from "@creel/shared/policy";
import { rollbackSpecOf } from "@creel/shared/rollback";
import { restartsBefore } from "../../orchestration/loops/restart-policy.ts";
import {
  conditionText,
  isDown,
  isFinished,
  isJob,
  isReady,
  isWanted,
  type StoreView,
  stackOf,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { failureText, taskName } from "../causes/format.ts";
import type { Health } from "./health.ts";
import type { ServiceHealth } from "./services.ts";

/** In the order of the enum Availability. */
const AVAILABILITIES = ["active", "pause", "drain"] as const;
const MODES = {
  replicated: "replicated",
  global: "global",
  replicatedJob: "replicated-job",
  globalJob: "global-job",
} as const;

/** A stack has the first of these states that applies to it or to one of its services. */
const STACK_STATES: StackSummary["State"][] = [
  "down",
  "failed",
  "degraded",
  "unknown",
  "deploying",
  "updating",
  "starting",
  "running",
  "completed",
  "asleep",
  "scheduled",
  "stopped",
];

/** Nodes, services and tasks by their ids, and stacks by their names. */
export interface Summaries {
  nodes: Map<string, NodeSummary>;
  stacks: Map<string, StackSummary>;
  services: Map<string, ServiceSummary>;
  tasks: Map<string, TaskSummary>;
}

/** Summarizes nodes, stacks, services and tasks for list views. */
export function summariesOf({ view, raft, services }: Health): Summaries {
  const byId = <T extends { ID: string }>(all: T[]) => new Map(all.map((each) => [each.ID, each]));
  return {
    nodes: byId(view.nodes().map((node) => nodeSummary(view, node, raft.leaderId))),
    stacks: stackSummaries(view, services),
    services: byId(services.map(serviceSummary)),
    tasks: byId(services.flatMap((health) => taskSummaries(view, health))),
  };
}

function nodeSummary(view: StoreView, node: Node, leaderId: string): NodeSummary {
  const { id, description, spec } = node;
  const running = view.recordsOnNode(id).filter(({ state }) => state === TaskState.TASK_STATE_RUNNING);
  return {
    ID: id,
    Name: hostnameOf(node),
    Role: id === leaderId ? "leader" : node.manager ? "manager" : "worker",
    State: isReady(node) ? "ready" : isDown(node) ? "down" : "unknown",
    Availability: AVAILABILITIES[spec?.availability as 0 | 1 | 2] ?? "active",
    Addr: node.status?.addr ?? "",
    Version: description?.engineVersion ?? "",
    CPUs: (description?.resources?.nanoCpus ?? 0) / 1e9,
    MemoryBytes: description?.resources?.memoryBytes ?? 0,
    Labels: spec?.labels ?? {},
    Tasks: isReady(node) ? running.length : 0,
  };
}

function stackSummaries(view: StoreView, services: ServiceHealth[]): Map<string, StackSummary> {
  const deploying = new Set(view.list(DEPLOYMENTS).flatMap((each) => (hasEnded(each) ? [] : each.stack)));
  const stacks = new Map<string, StackSummary>();
  for (const [Name, members] of Map.groupBy(services, ({ service }) => stackOf(service))) {
    if (!Name) continue;
    const sum = (field: "desired" | "running") =>
      members.reduce((total, { service, replicas }) => total + (isJob(service) ? 0 : replicas[field]), 0);
    const applies = (state: StackSummary["State"]) =>
      state === "deploying" ? deploying.has(Name) : members.some((each) => each.state === state);
    const [worst = "stopped", Running] = [STACK_STATES.find(applies), sum("running")];
    const State = (worst === "down" || worst === "failed") && Running > 0 ? "degraded" : worst;
    stacks.set(Name, { Name, State, Desired: sum("desired"), Running });
  }
  return stacks;
}

function serviceSummary({ service, replicas, state }: ServiceHealth): ServiceSummary {
  const { id, spec, ports, meta } = service;
  return {
    ID: id,
    Name: spec?.name ?? id,
    Stack: stackOf(service) ?? "",
    Mode: MODES[spec?.mode?.$case ?? "replicated"],
    Image: (spec?.task?.container?.image ?? "").replace(/@sha256:[0-9a-f]+$/, ""),
    State: state,
    Desired: replicas.desired,
    Running: isJob(service) ? replicas.completed : replicas.running,
    Ports: ports
      .slice(0, 16)
      .map(({ publishedPort, targetPort, protocol }) => `${publishedPort}:${targetPort}/${protocol}`),
    Labels: spec?.labels ?? {},
    Addresses: addressesOf(policyOf(spec).routes).slice(0, 16),
    MemoryLimit: spec.task.limits?.memory || undefined,
    CanRollBack: rollbackSpecOf(service, true) !== undefined,
    UpdatedAt: new Date(meta?.updatedAt ?? 0).toISOString(),
  };
}

function taskSummaries(view: StoreView, { replicas, portFailures, state }: ServiceHealth): TaskSummary[] {
  const failures = new Map(portFailures.map((failure) => [failure.task, failure]));
  return replicas.tasks.map((task) => {
    const [summary, failure] = [taskSummary(view, task), failures.get(task)];
    if (!failure) return summary;
    const isStarting = failure.mayBeStarting && (state === "starting" || state === "updating");
    return { ...summary, State: isStarting ? "starting" : "unhealthy", Error: conditionText(failure) };
  });
}

/** Records are immutable, so most summaries can be reused, and compared by identity. */
const summaryCache = new WeakMap<TaskRecord, TaskSummary>();

function taskSummary(view: StoreView, task: TaskRecord): TaskSummary {
  const State = taskState(view, task);
  const before = summaryCache.get(task);
  if (before?.State === State) return before;
  const summary = {
    ID: task.id,
    Name: taskName(view, task),
    ServiceID: task.serviceId,
    NodeID: task.nodeId,
    State,
    Since: new Date(State === "running" ? task.runningSince : task.updatedAt).toISOString(),
    Restarts: restartsBefore(task),
    ...(task.err !== "" && { Error: failureText(task.err) }),
  };
  summaryCache.set(task, summary);
  return summary;
}

function taskState(view: StoreView, task: TaskRecord): string {
  if (!isFinished(task)) {
    if (task.nodeId !== "" && !isReady(view.node(task.nodeId))) return "unknown";
    if (!isWanted(task)) return "stopping";
    if (task.state === TaskState.TASK_STATE_RUNNING) return task.err === "" ? "running" : "unhealthy";
  }
  const name = Object.entries(TaskState).find(([, value]) => value === task.state)?.[0] ?? "UNRECOGNIZED";
  return name.slice("TASK_STATE_".length).toLowerCase();
}
