import type { Millis } from "@creel/shared";
import type { Action, TaskAssignment } from "@creel/shared/gen/cluster/v1/actions.ts";
import { policyOf } from "@creel/shared/policy";
import { joinedServices } from "@creel/shared/stack";
import { mayReleaseData } from "../../state/locations/mod.ts";
import {
  acceptsTasks,
  type ChangeSet,
  inBatches,
  isWanted,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { Affinities } from "./affinity.ts";
import type { ContainerSource, RoundContext } from "./assign.ts";
import { fitsSpec } from "./filters.ts";
import type { PlacementHooks } from "./hooks.ts";
import { Lookahead } from "./lookahead.ts";
import { byNeeds, type Needs, sizesIn } from "./needs.ts";
import { oldest, Pending } from "./pending.ts";
import { platformsOf } from "./platform.ts";
import type { AwaitedTasks } from "./replacements.ts";
import { reservesAnything } from "./requirements.ts";
import { Usage } from "./usage.ts";
import { VolumePlacement } from "./volumes.ts";

/** Most assignments in one round, which then takes about 20 ms and leaves time for the leader's other work. */
const MAX_ASSIGNMENTS = 10_000;

/** One scheduling round. `wakeAt`: when to run the next one although nothing has changed. */
type Scheduler = (
  view: StoreView,
  changed: ChangeSet,
  context: { now: Millis },
) => { actions: Action[]; wakeAt?: Millis };

/** Assigns pending tasks to nodes, or records why no node is suitable. */
export function scheduler(
  containerSource: ContainerSource,
  awaitedTasks: AwaitedTasks,
  features: readonly PlacementHooks[],
): Scheduler {
  const hooks = features.filter((feature) => feature.preferredNode);
  const usage = new Usage();
  const pending = new Pending();
  let lookahead = new Lookahead();
  let index = -1;
  /** When tasks that wait for the rest of their stack are due. */
  let deferredUntil = Number.POSITIVE_INFINITY;
  return (view, changed, { now }) => {
    let hasLeftRoom = false;
    if (changed.full || changed.from !== index) {
      usage.rebuild(view);
      pending.rebuild(view);
      lookahead = new Lookahead();
    } else {
      hasLeftRoom = usage.sync(view, changed);
      pending.sync(changed);
    }
    index = view.index;
    const hasFreedRoom = hasLeftRoom || mayFreeResources(changed);
    lookahead.sync(view, changed, hasFreedRoom);
    if (hasFreedRoom || deferredUntil <= now) {
      pending.retry();
      deferredUntil = Number.POSITIVE_INFINITY;
    }
    if (changed.tasks.size > 0) pending.retry(({ spec }) => joinedServices(spec.container).length > 0);
    const affinities = new Affinities(view);
    const round = {
      view,
      usage,
      affinities,
      volumes: new VolumePlacement(view),
      hooks,
      now,
      containerSource,
      awaitedTasks,
    };
    const assignments: TaskAssignment[] = [];
    for (const [group, tasks] of pending.take((firsts) => inPlacementOrder(round, firsts))) {
      const until = Math.max(
        round.volumes.waitsUntil(oldest(tasks)),
        affinities.waitsUntil(group.serviceId, usage),
      );
      if (until > now) {
        deferredUntil = Math.min(deferredUntil, until);
        continue;
      }
      const batch = usage.holds.inRollbackRoom(view, group.serviceId, () =>
        lookahead.assign(round, tasks, MAX_ASSIGNMENTS - assignments.length),
      );
      for (const assignment of batch.assignments) assignments.push(assignment);
      if (!batch.complete) pending.putBack(group);
      if (assignments.length >= MAX_ASSIGNMENTS) break;
    }
    const actions = inBatches(assignments).map(
      (batch): Action => ({ kind: { $case: "assignTasks", value: { tasks: batch } } }),
    );
    const wakeAt = pending.done ? deferredUntil : now;
    return Number.isFinite(wakeAt) ? { actions, wakeAt } : { actions };
  };
}

/** Tasks that reserve something go first, by their needs, and then the oldest. A service with affinities follows those that it names. */
function inPlacementOrder({ usage, volumes, affinities }: RoundContext, tasks: TaskRecord[]): TaskRecord[] {
  let sizeOf: ReturnType<typeof sizesIn> | undefined;
  const nodeCounts = new Map<string, number>();
  const suitableNodes = (task: TaskRecord): number => {
    if (task.nodeId !== "") return 1;
    const withData = task.spec.container.mounts.length > 0 && volumes.nodesFor(task)?.ids.size;
    const { placement } = task.spec;
    // counted by constraints and platforms, since the other filters seldom differ between services
    const key = placement ? JSON.stringify([placement.constraints, platformsOf(task.spec)]) : "";
    return (
      withData ||
      nodeCounts.getOrInsertComputed(
        key,
        () => usage.nodes().filter(({ node }) => acceptsTasks(node) && fitsSpec(task.spec, node)).length,
      )
    );
  };
  const needsOf = (task: TaskRecord): Needs => {
    if (!reservesAnything(task.group)) return { suitableNodes: Number.MAX_SAFE_INTEGER, size: [0, 0] };
    sizeOf ??= sizesIn(usage.nodes());
    return { suitableNodes: suitableNodes(task), size: sizeOf(task.spec) };
  };
  return tasks
    .map((task) => ({
      task,
      late: Number(!!affinities.of(task.serviceId)?.own.length),
      needs: needsOf(task),
    }))
    .sort((a, b) => a.late - b.late || byNeeds(a.needs, b.needs) || a.task.createdAt - b.task.createdAt)
    .map(({ task }) => task);
}

/** Whether a change may have freed resources, so that pending tasks fit. */
function mayFreeResources(changed: ChangeSet): boolean {
  if (changed.full || changed.nodes.size > 0 || changed.volumes.size > 0) return true;
  if (mayReleaseData(changed)) return true;
  // volumes may have been relabelled as caches, which lifts their placement restriction
  for (const { before, after } of changed.services.values()) {
    if (!before || !after) continue;
    const { isCache, volumes } = policyOf(after.spec).data;
    if (isCache || volumes.length < policyOf(before.spec).data.volumes.length) return true;
  }
  for (const { before, after } of changed.tasks.values()) {
    if (!before || !occupiesNode(before)) continue;
    if (!after || !occupiesNode(after) || (isWanted(before) && !isWanted(after))) return true;
  }
  return false;
}
