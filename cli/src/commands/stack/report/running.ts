// Reports which versions are running after a failed deployment. The specs are not enough to tell: a paused update keeps its old
// tasks, and a rollback can fail too.
import type { Service } from "@creel/shared/api/services";
import type { Deployment } from "@creel/shared/api/stacks";
import type { Task } from "@creel/shared/api/tasks";
import type { ServiceVerdict } from "@creel/shared/api/verdicts";
import { STACK_LABEL } from "@creel/shared/stack";
import { currentVerdicts } from "../../../live/verdicts.ts";
import type { Client } from "../../../rest/client.ts";
import { readStackState, type StackState, sitesOf } from "./sites.ts";

export interface StateAfterFailure extends StackState {
  verdicts: ServiceVerdict[];
  tasks: Task[];
  /** The ids of the tasks that have their service's current spec. */
  upToDate: Set<string>;
  /** The number of a later deployment that has started. */
  successor: number | undefined;
}

/** One service after a failure. */
export interface RunningService
  extends Pick<ServiceVerdict, "Name" | "Kind" | "Ready" | "Desired" | "Completed"> {
  /** The version of the running tasks. Undefined if there are none, or if a later deployment may have replaced them. */
  Version: "previous" | "new" | "mixed" | "unchanged" | undefined;
}

const VERSIONS = {
  previous: "previous version",
  new: "new version",
  mixed: "previous and new version",
  unchanged: "unchanged",
};

/** Sends all requests in parallel, to take one round trip. */
export async function readStateAfterFailure(
  client: Client,
  { Stack: stack, Number: failedNumber }: Deployment,
): Promise<StateAfterFailure> {
  const wanted = { label: [`${STACK_LABEL}=${stack}`], "desired-state": ["running"] };
  const list = (filters: object) =>
    client.call("GET /tasks", { query: { filters: JSON.stringify(filters) } });
  const [state, verdicts, tasks, current, history] = await Promise.all([
    readStackState(client, stack),
    currentVerdicts(client, { stack }),
    list(wanted),
    list({ ...wanted, "_up-to-date": ["true"] }),
    client.call("GET /creel/deployments", { query: { stack } }),
  ]);
  const later = history.find(
    (each) =>
      each.Number > failedNumber &&
      each.Steps.some(({ State }) => State !== "skipped" && State !== "waiting"),
  );
  return {
    ...state,
    verdicts,
    tasks,
    upToDate: new Set(current.map(({ ID }) => ID)),
    successor: later?.Number,
  };
}

/** All services of the stack, sorted by name. */
export function runningServices(deployment: Deployment, found: StateAfterFailure): RunningService[] {
  return found.verdicts
    .map(({ ID, Name, Kind, Ready, Desired, Completed }) => {
      const service = found.services.find((each) => each.ID === ID);
      const Version =
        service && Ready > 0 && !found.successor ? versionOf(deployment, service, found) : undefined;
      return { Name, Kind, Ready, Desired, Completed, Version };
    })
    .sort((a, b) => (a.Name < b.Name ? -1 : 1));
}

function wasChanged({ Steps }: Deployment, name: string): boolean {
  return Steps.some(({ Service, Changes, State }) => Service === name && Changes && State !== "skipped");
}

function versionOf(
  deployment: Deployment,
  { ID, Spec, UpdateStatus }: Service,
  found: StateAfterFailure,
): RunningService["Version"] {
  if (!wasChanged(deployment, Spec.Name)) return "unchanged";
  const isRecent = (time = ""): boolean => Date.parse(time) >= Date.parse(deployment.CreatedAt);
  const isRolledBack =
    deployment.Steps.some(({ Service, State }) => Service === Spec.Name && State === "undone") ||
    (UpdateStatus?.State?.startsWith("rollback") === true && isRecent(UpdateStatus.StartedAt));
  const versions = found.tasks
    .filter(({ ServiceID, Status }) => ServiceID === ID && Status.State === "running")
    .map((task) =>
      isRecent(task.CreatedAt) && found.upToDate.has(task.ID) !== isRolledBack ? "new" : "previous",
    );
  return new Set(versions).size > 1 ? "mixed" : versions[0];
}

/** Formats one line per service, omitting jobs that did not run. Healthy, unchanged services without a URL share a line. */
export function runningLines(deployment: Deployment, found: StateAfterFailure): string[] {
  const lines: string[] = [];
  const unchanged: string[] = [];
  for (const { Name, Kind, Ready, Desired, Completed, Version } of runningServices(deployment, found)) {
    if (Kind !== "service") {
      if (Kind === "scheduled" || !wasChanged(deployment, Name)) continue;
      if (Ready > 0) lines.push(`${Name}: job still running`);
      else if (Completed > 0) lines.push(`${Name}: job completed; its changes to data remain`);
      continue;
    }
    const services = found.services.filter(({ Spec }) => Spec.Name === Name);
    const urls = sitesOf({ ...found, services }).map(({ url, problem }) =>
      problem ? `${url} (${problem})` : url,
    );
    const state = Ready === 0 ? "not running" : Version && VERSIONS[Version];
    if (Version === "unchanged" && Ready === Desired && urls.length === 0) unchanged.push(Name);
    else
      lines.push(`${Name}: ${[state, `${Ready}/${Desired} replicas`, ...urls].filter(Boolean).join(", ")}`);
  }
  if (unchanged.length > 0) lines.unshift(`${unchanged.join(", ")}: unchanged`);
  const heading = found.successor
    ? `Running now (deployment ${found.successor} has taken over):`
    : "Running now:";
  return lines.length > 0 ? [heading, ...lines.map((line) => `  ${line}`)] : [`${heading} nothing`];
}
