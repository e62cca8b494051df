import { backoff, type Millis } from "@creel/shared";
import { CauseKind, type Node, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { currentDeployment } from "@creel/shared/kinds/deployment";
import { NODE_TROUBLES } from "@creel/shared/kinds/node-troubles";
import { joinedServices } from "@creel/shared/stack";
import {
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
/** Of one attempt. */
const MAX_MOVES = 1_000;
const DISPLACING: ReadonlySet<CauseKind | undefined> = new Set([
  CauseKind.CAUSE_NODE_DOWN,
  CauseKind.CAUSE_NODE_DRAINED,
]);

/**
 * Starts a rebalance of the services that the absence of a node has gathered on the others, once the nodes are steady. A service may
 * be busy then, or its moves may fail: so it looks again, each time twice as late.
 */
export function spread(): Loop {
  let steadySince: Millis = 0;
  let attempts = 0;
  return (view, changed, { now }) => {
    if (isUnsteady(changed)) [steadySince, attempts] = [now, 0];
    const { spec, rebalance } = view.cluster();
    const after = spec?.spreadAfter ?? DEFAULT_SPREAD_AFTER_MS;
    if (!spec || after === 0) return { actions: [] };
    const dueAt = () => steadySince + backoff(after, Number.POSITIVE_INFINITY, attempts + 1);
    if (now < dueAt()) return { actions: [], wakeAt: dueAt() };
    // the end of either is a change, which brings another round
    if (rebalance || hasNodeHalfThere(view)) return { actions: [] };
    while (dueAt() <= now) attempts++;
    const gathered = view.services().filter((service) => isGathered(view, service));
    const moves = planSpreading(view, new Set(gathered.map(({ id }) => id)), MAX_MOVES, now);
    const start = { $case: "setRebalance", value: { rebalance: { moves, startedAt: now } } } as const;
    return { actions: moves.length > 0 ? [{ kind: start }] : [], wakeAt: dueAt() };
  };
}

function isUnsteady(changed: ChangeSet): boolean {
  const differs = ({ before, after }: Change<Node>) =>
    before?.status?.state !== after?.status?.state ||
    before?.spec?.availability !== after?.spec?.availability;
  return (
    changed.full ||
    [...changed.nodes.values()].some(differs) ||
    changesOf(NODE_TROUBLES, changed).some(({ before }) => before?.confirmed)
  );
}

function hasNodeHalfThere(view: StoreView): boolean {
  return view
    .of(NODE_TROUBLES)
    .list()
    .some(({ id, confirmed }) => confirmed && isReady(view.node(id)));
}

/** Whether all replicas run, some have had to leave a node since the last update, and each can move without a gap. */
function isGathered(view: StoreView, service: Service): boolean {
  if (!isReplicated(service) || replacementState(service) !== TaskState.TASK_STATE_RUNNING) return false;
  const { task, endpoint } = service.spec ?? {};
  // clients know a port of the host by its node
  if (task?.hostNetwork || endpoint?.ports.some(({ publishMode }) => publishMode === "host")) return false;
  if (sharesNamespaces(view, service) || currentDeployment(view, stackOf(service))) return false;
  const tasks = view.recordsOfService(service.id);
  const wanted = tasks.filter(isWanted);
  return (
    wanted.length > 1 &&
    wanted.every(({ state, err }) => state === TaskState.TASK_STATE_RUNNING && err === "") &&
    tasks.some(
      ({ specVersion, madeBy }) => specVersion === service.specVersion && DISPLACING.has(madeBy?.kind),
    )
  );
}

/** Tasks that share namespaces end together. */
function sharesNamespaces(view: StoreView, service: Service): boolean {
  const joins = ({ spec }: Service) => joinedServices(spec?.task?.container);
  const name = service.spec?.name ?? "";
  return joins(service).length > 0 || view.services().some((other) => joins(other).includes(name));
}
