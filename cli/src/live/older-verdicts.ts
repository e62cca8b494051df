// Managers of 0.3.0 and before give no verdicts. For them alone, the client makes its own from what they do tell.

import type { Service } from "@creel/shared/api/services";
import type { ServiceVerdict, VerdictQuery, Verdicts } from "@creel/shared/api/verdicts";
import { isScheduled } from "@creel/shared/schedule";
import { DaemonError } from "../error.ts";
import type { Client } from "../rest/client.ts";
import { polled } from "./follow.ts";

/** How long a service must look converged: an update begins a moment after its request. */
const STEADY_MS = 1_000;

/** What `GET /creel/verdicts` would answer. */
export async function* olderVerdicts(
  client: Client,
  query: VerdictQuery,
  signal: AbortSignal,
): AsyncGenerator<Verdicts> {
  const { service: id, stack, deployment, follow, timeout } = query;
  const filters = JSON.stringify({ id, label: stack && [`com.docker.stack.namespace=${stack}`] });
  const changes = new Map<string, { key: string; at: number; most: number }>();
  const ask = () => client.call("GET /services", { query: { status: true, filters } });
  for await (const services of polled(ask, { signal })) {
    const Services: ServiceVerdict[] = [];
    for (const service of services) {
      const verdict = countedVerdict(service, query.rollback || !follow);
      Services.push(verdict);
      if (!follow) continue;
      if (verdict.State === "converging") await refine(client, verdict, deployment === undefined);
      const last = changes.get(service.ID);
      const key = `${service.Version.Index} ${verdict.State}`;
      const count = verdict.Completed + (verdict.Update ?? verdict).Ready;
      const at = last?.key === key && count <= last.most ? last.at : Date.now();
      changes.set(service.ID, { key, at, most: Math.max(count, last?.most ?? 0) });
      if (verdict.State === "converged" && Date.now() - at < STEADY_MS) verdict.State = "converging";
      else if (verdict.State === "converging" && timeout && Date.now() - at > timeout) {
        const Text = [`no progress for ${Math.round(timeout / 1000)} s`, verdict.Cause?.Text ?? []]
          .flat()
          .join(": ");
        Object.assign(verdict, { State: "timed-out", Cause: { Code: "starting", Text } });
      }
    }
    const params = { name: stack ?? "", number: `${deployment}` };
    const Deployment = deployment
      ? await client.call("GET /creel/stacks/:name/deployments/:number", { params }).catch(ifMissing)
      : undefined;
    yield { Services, Deployment, Since: 0 };
    if (!follow) return;
  }
}

function ifMissing(error: unknown): undefined {
  if (!(error instanceof DaemonError && error.status === 404)) throw error;
}

/** The verdict by a service's own counts. */
export function countedVerdict(service: Service, mayRollBack: boolean): ServiceVerdict {
  const { ID, Spec, ServiceStatus, UpdateStatus } = service;
  const { RunningTasks: running = 0, DesiredTasks: desired = 0, CompletedTasks = 0 } = ServiceStatus ?? {};
  const { State: update = "", Message = "" } = UpdateStatus ?? {};
  const isJob = Boolean(Spec.Mode.ReplicatedJob ?? Spec.Mode.GlobalJob);
  const hasSchedule = isJob && isScheduled(Spec.Labels, Spec.TaskTemplate?.ContainerSpec?.Labels);
  // of a global job, only tasks that have not completed count as desired
  const Desired = Spec.Mode.ReplicatedJob?.TotalCompletions ?? (isJob ? CompletedTasks + desired : desired);
  const Rollback = update.startsWith("rollback");
  const isUpdating = update === "updating" || update === "rollback_started";
  const isDone = isJob ? CompletedTasks >= Desired && Desired > 0 : running === desired && !isUpdating;
  const isRolledBack = update === "rollback_completed" && !mayRollBack;
  const failure = update.endsWith("paused") ? "paused" : isRolledBack ? "rolled-back" : undefined;
  return {
    ID,
    Name: Spec.Name,
    Kind: hasSchedule ? "scheduled" : isJob ? "job" : "service",
    State: failure ?? (isDone || hasSchedule ? "converged" : "converging"),
    Desired,
    Ready: Math.min(running, Desired),
    Completed: CompletedTasks,
    Update: isUpdating ? { Rollback, Ready: 0 } : undefined,
    UpdateFailure: failure && { Rollback, Message },
  };
}

/** Adds what the tasks tell of a service that is on its way, and with `explains` what `why` does. */
async function refine(client: Client, verdict: ServiceVerdict, explains: boolean): Promise<void> {
  const filters = JSON.stringify({ service: [verdict.ID], "_up-to-date": ["true"] });
  const tasks = (await client.call("GET /tasks", { query: { filters } }).catch(ifMissing)) ?? [];
  const slots = [...Map.groupBy(tasks, ({ Slot, NodeID }) => Slot ?? NodeID).values()];
  const count = (state: string) =>
    slots.filter((slot) => slot.some(({ Status }) => Status.State === state)).length;
  const ranOnce = slots.filter(
    (slot) =>
      slot.every(({ DesiredState }) => DesiredState === "shutdown") &&
      slot.some(({ Status }) => Status.State === "complete"),
  ).length;
  if (verdict.Update) verdict.Update.Ready = Math.min(count("running"), verdict.Desired);
  else if (verdict.Kind === "service" && ranOnce > 0 && verdict.Ready + ranOnce === verdict.Desired)
    verdict.State = "converged";
  if (!explains || verdict.State === "converged") return;
  const why = await client.call("GET /creel/why", { query: { service: verdict.ID } }).catch(ifMissing);
  const Text = why?.Stuck ?? why?.Causes[0]?.Text;
  if (Text) verdict.Cause = { Code: "starting", Text };
  if (why?.Stuck) verdict.State = "stuck";
}
