// The part of `creel why` that comes from the nodes' counters: how much work each replica gets, and how it responds.
import { type Clock, type Why, type WhyCause, withTimeout } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import type { ClusterStats, ContainerUsage } from "@creel/shared/api/usage";
import { requestTexts } from "@creel/shared/overview";
import { policyOf } from "@creel/shared/policy";
import type { StoreView } from "../../state/store/mod.ts";
import { newCause } from "../causes/format.ts";

/** `why` is used during outages, so it does not wait long for nodes. */
const TIMEOUT_MS = 3_000;
/** Those with the most errors are listed. */
const MAX_REPLICAS = 10;

/** Adds a line for each replica of the service, or for the task, that has had requests. */
export async function withReplicaLoad(
  why: Why,
  view: StoreView,
  stats: (serviceId: string) => Promise<ClusterStats>,
  clock: Clock,
): Promise<Why> {
  const service = view.service(why.kind === "task" ? (view.record(why.id)?.serviceId ?? "") : why.id);
  if (!service || policyOf(service.spec).routes.length === 0) return why;
  // the stored causes explain a node that does not respond
  const measured = await withTimeout(clock, TIMEOUT_MS, "the nodes", stats(service.id)).catch(
    () => undefined,
  );
  const replicas = (measured?.Containers ?? []).filter(
    ({ TaskID }) => why.kind !== "task" || TaskID === why.id,
  );
  return { ...why, causes: [...why.causes, ...requestCauses(replicas)] };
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
