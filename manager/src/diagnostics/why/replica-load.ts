// The part of `creel why` that comes from the nodes' counters: how much work each replica gets, and how it responds.
import { type Clock, type Why, type WhyCause, withTimeout } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import type { ClusterStats, ContainerUsage } from "@creel/shared/api/usage";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { requestTexts } from "@creel/shared/overview";
import { policyOf } from "@creel/shared/policy";
import { isWanted, type StoreView } from "../../state/store/mod.ts";
import { newCause } from "../causes/format.ts";
import { connectionCauses } from "./connections.ts";

/** `why` is used during outages, so it does not wait long for nodes. */
const TIMEOUT_MS = 3_000;
/** Those with the most errors are listed. */
const MAX_REPLICAS = 10;

/** Adds the requests and the open connections of the service's replicas, or of the task. */
export async function withReplicaLoad(
  why: Why,
  view: StoreView,
  stats: (serviceId: string) => Promise<ClusterStats>,
  clock: Clock,
): Promise<Why> {
  const service = view.service(why.kind === "task" ? (view.record(why.id)?.serviceId ?? "") : why.id);
  if (!service) return why;
  const policy = policyOf(service.spec);
  const running = view
    .recordsOfService(service.id)
    .filter((task) => isWanted(task) && task.state === TaskState.TASK_STATE_RUNNING);
  // measuring takes a second, and a single replica has none to be compared with
  if (policy.routes.length === 0 && running.length < 2) return why;
  // the stored causes explain a node that does not respond
  const measured = await withTimeout(clock, TIMEOUT_MS, "the nodes", stats(service.id)).catch(
    () => undefined,
  );
  const replicas = (measured?.Containers ?? []).filter(
    ({ TaskID }) => why.kind !== "task" || TaskID === why.id,
  );
  const ids = new Set(running.length < 2 ? [] : running.map(({ id }) => id));
  const balanced = replicas.filter(({ TaskID = "" }) => ids.has(TaskID));
  const shouldBeEven = policy.balance === "round-robin" && !policy.members;
  return {
    ...why,
    causes: [...why.causes, ...connectionCauses(balanced, shouldBeEven), ...requestCauses(replicas)],
  };
}

function requestCauses(replicas: ContainerUsage[]): WhyCause[] {
  const errorsOf = ({ Totals }: ContainerUsage): number => Totals.Errors ?? 0;
  return replicas
    .filter(({ Totals }) => Totals.Requests)
    .sort((a, b) => errorsOf(b) - errorsOf(a) || a.Name.localeCompare(b.Name, "en", { numeric: true }))
    .slice(0, MAX_REPLICAS)
    .map((replica) => {
      const { Name, Totals } = replica;
      const counts = `${plural(Totals.Requests ?? 0, "request")}, ${plural(errorsOf(replica), "error")}`;
      const text = `${counts}, mean latency ${requestTexts(Totals).latency}; currently ${requestTexts(replica).rate} requests/s`;
      return newCause("requests", 0, text, { tasks: [Name], count: 1 });
    });
}
