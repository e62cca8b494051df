import { backoff, type Millis } from "@creel/shared";
import { CauseKind, type Node, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { currentDeployment } from "@creel/shared/kinds/deployment";
import { NODE_PROBLEMS } from "@creel/shared/kinds/node-problems";
import { joinedServices } from "@creel/shared/stack";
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

/**
 * Rebalances services whose replicas were displaced by a node outage or drain, once the nodes have been stable for a while.
 * Retries with exponential backoff, since a service may be busy or its moves may fail.
 */
export function spread(): Loop {
  let steadySince: Millis = 0;
  let attempts = 0;
  return (view, changed, { now }) => {
    if (hasNodeChurn(changed)) [steadySince, attempts] = [now, 0];
    const { spec, rebalance } = view.cluster();
    const after = spec?.spreadAfter ?? DEFAULT_SPREAD_AFTER_MS;
    if (!spec || after === 0) return { actions: [] };
    const dueAt = () => steadySince + backoff(after, Number.POSITIVE_INFINITY, attempts + 1);
    if (now < dueAt()) return { actions: [], wakeAt: dueAt() };
    // no timer is needed: the end of either condition changes the store
    if (rebalance || hasPartiallyReachableNode(view)) return { actions: [] };
    while (dueAt() <= now) attempts++;
    const displaced = view.services().filter((service) => needsSpreading(view, service));
    const moves = planSpreading(view, new Set(displaced.map(({ id }) => id)), MAX_MOVES, now);
    const start = { $case: "setRebalance", value: { rebalance: { moves, startedAt: now } } } as const;
    return { actions: moves.length > 0 ? [{ kind: start }] : [], wakeAt: dueAt() };
  };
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

/** Whether all replicas run, some were displaced since the last update, and each can move without downtime. */
function needsSpreading(view: StoreView, service: Service): boolean {
  if (!isReplicated(service) || replacementState(service) !== TaskState.TASK_STATE_RUNNING) return false;
  const { task, endpoint } = service.spec ?? {};
  // clients reach a host port at a specific node
  if (task?.hostNetwork || endpoint?.ports.some(({ publishMode }) => publishMode === "host")) return false;
  if (sharesNamespaces(view, service) || currentDeployment(view, stackOf(service))) return false;
  const tasks = view.recordsOfService(service.id);
  const wanted = tasks.filter(isWanted);
  return (
    wanted.length > 1 &&
    wanted.every(acceptsTraffic) &&
    tasks.some(
      ({ specVersion, madeBy }) => specVersion === service.specVersion && DISPLACING_CAUSES.has(madeBy?.kind),
    )
  );
}

/** Tasks that share namespaces stop together. */
function sharesNamespaces(view: StoreView, service: Service): boolean {
  const joins = ({ spec }: Service) => joinedServices(spec?.task?.container);
  const name = service.spec?.name ?? "";
  return joins(service).length > 0 || view.services().some((other) => joins(other).includes(name));
}
