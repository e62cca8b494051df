import { backoff, type Millis, minOf } from "@creel/shared";
import { CauseKind, type Node, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { currentDeployment } from "@creel/shared/kinds/deployment";
import { NODE_PROBLEMS } from "@creel/shared/kinds/node-problems";
import { joinedServices } from "@creel/shared/stack";
import { replicasIn } from "../../../state/feature-state/scaling-rule.ts";
import {
  acceptsTraffic,
  type Change,
  type ChangeSet,
  changesOf,
  isReady,
  isReplicated,
  isWanted,
  type StoreView,
  stackOf,
} from "../../../state/store/mod.ts";
import { planSpreading } from "../../scheduler/mod.ts";
import { replacementState } from "../handover.ts";
import type { Loop } from "../loop.ts";

const DEFAULT_SPREAD_AFTER_MS = 5 * 60_000;
/** Per attempt. */
const MAX_MOVES = 1_000;
const DISPLACING_CAUSES: ReadonlySet<CauseKind | undefined> = new Set([
  CauseKind.CAUSE_NODE_DOWN,
  CauseKind.CAUSE_NODE_DRAINED,
]);

/** A new leader knows of scale-downs that are at most this old. */
const RECALLED_SCALE_DOWN_MS = 3_600_000;

/** Attempts with exponential backoff, since a service may be busy or its moves may fail. */
interface Attempts {
  since: Millis;
  count: number;
}

/**
 * Rebalances services whose replicas were displaced by a node outage or drain, or that were scaled down, once they and the nodes
 * have been stable for a while.
 */
export function spread(): Loop {
  const displaced: Attempts = { since: 0, count: 0 };
  const scaledDown = new Map<string, Attempts>();
  return (view, changed, { now }) => {
    for (const id of scaledDownServices(view, changed, now)) scaledDown.set(id, { since: now, count: 0 });
    for (const [id, { after }] of changed.services) if (!after) scaledDown.delete(id);
    const all = [displaced, ...scaledDown.values()];
    if (hasNodeChurn(changed)) for (const each of all) Object.assign(each, { since: now, count: 0 });
    const { spec, rebalance } = view.cluster();
    const after = spec?.spreadAfter ?? DEFAULT_SPREAD_AFTER_MS;
    if (!spec || after === 0) return { actions: [] };
    const dueAt = ({ since, count }: Attempts) => since + backoff(after, Number.POSITIVE_INFINITY, count + 1);
    const due = new Set(all.filter((each) => dueAt(each) <= now));
    if (due.size === 0) return { actions: [], wakeAt: minOf(all.map(dueAt)) };
    // no timer is needed: the end of either condition changes the store
    if (rebalance || hasPartiallyReachableNode(view)) return { actions: [] };
    for (const each of due) while (dueAt(each) <= now) each.count++;
    const isDue = (service: Service): boolean => {
      const own = scaledDown.get(service.id);
      return own ? due.has(own) : due.has(displaced) && wasDisplaced(view, service);
    };
    const services = view.services().filter((service) => isDue(service) && canSpread(view, service));
    const ids = new Set(services.map(({ id }) => id));
    const moves = planSpreading(view, ids, MAX_MOVES, now);
    const moving = new Set(moves.map(({ taskId }) => view.record(taskId)?.serviceId));
    for (const id of ids.difference(moving)) scaledDown.delete(id);
    const start = { $case: "setRebalance", value: { rebalance: { moves, startedAt: now } } } as const;
    return { actions: moves.length > 0 ? [{ kind: start }] : [], wakeAt: minOf(all.map(dueAt)) };
  };
}

/** The ids of the services that have just lost replicas, and still have several. */
function scaledDownServices(view: StoreView, changed: ChangeSet, now: Millis): string[] {
  const recalled = ({ previousSpec, scaling, meta }: Service): number => {
    const { at = meta?.updatedAt ?? 0, from = previousSpec ? replicasIn(previousSpec) : 0 } =
      scaling?.changes.at(-1) ?? {};
    return now - at < RECALLED_SCALE_DOWN_MS ? from : 0;
  };
  const counts = changed.full
    ? view.services().map((after) => ({ after, from: recalled(after) }))
    : [...changed.services.values()].map(({ before, after }) => ({
        after,
        from: before ? replicasIn(before.spec) : 0,
      }));
  return counts.flatMap(({ after, from }) =>
    after && replicasIn(after.spec) > 1 && replicasIn(after.spec) < from ? after.id : [],
  );
}

function hasNodeChurn(changed: ChangeSet): boolean {
  const differs = ({ before, after }: Change<Node>) =>
    before?.status?.state !== after?.status?.state ||
    before?.spec?.availability !== after?.spec?.availability;
  return (
    changed.full ||
    [...changed.nodes.values()].some(differs) ||
    changesOf(NODE_PROBLEMS, changed).some(({ before }) => before?.confirmed)
  );
}

function hasPartiallyReachableNode(view: StoreView): boolean {
  return view.list(NODE_PROBLEMS).some(({ id, confirmed }) => confirmed && isReady(view.node(id)));
}

/** Whether replicas were displaced since the last update. */
function wasDisplaced(view: StoreView, service: Service): boolean {
  return view
    .recordsOfService(service.id)
    .some(
      ({ specVersion, madeBy }) => specVersion === service.specVersion && DISPLACING_CAUSES.has(madeBy?.kind),
    );
}

/** Whether all replicas run, and each can move without downtime. */
function canSpread(view: StoreView, service: Service): boolean {
  if (!isReplicated(service) || replacementState(service) !== TaskState.TASK_STATE_RUNNING) return false;
  const { task, endpoint } = service.spec ?? {};
  // clients reach a host port at a specific node
  if (task?.hostNetwork || endpoint?.ports.some(({ publishMode }) => publishMode === "host")) return false;
  if (sharesNamespaces(view, service) || currentDeployment(view, stackOf(service))) return false;
  const wanted = view.recordsOfService(service.id).filter(isWanted);
  return wanted.length > 1 && wanted.every(acceptsTraffic);
}

/** Tasks that share namespaces stop together. */
function sharesNamespaces(view: StoreView, service: Service): boolean {
  const joins = ({ spec }: Service) => joinedServices(spec?.task?.container);
  const name = service.spec?.name ?? "";
  return joins(service).length > 0 || view.services().some((other) => joins(other).includes(name));
}
