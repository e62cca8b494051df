// A deployment creates its services one after another, by their dependencies and names. So that this order does not decide whether
// they fit, its first task packs the whole deployment, and the others follow that packing. It only guides: it takes no room from other
// stacks, and a task that finds no room beside it takes any.

import { isDeepStrictEqual } from "node:util";
import type { TaskAssignment } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Node, type Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { deploymentIdOf, openServices } from "../../state/feature-state/planned-services.ts";
import {
  acceptsTasks,
  type ChangeSet,
  isJob,
  isLive,
  isUpdating,
  occupiesNode,
  type StoreView,
  slotOf,
  stackOf,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { type AssignmentBatch, assign, type RoundContext } from "./assign.ts";
import { demandsOf, slotKey } from "./demands.ts";
import { type Booking, pack, withBookings } from "./packing.ts";
import { oldest, type PendingTasks } from "./pending.ts";
import { reservesAnything } from "./requirements.ts";

/** A deployment's packing. */
interface Layout {
  deploymentId: string | undefined;
  bookings: Booking[];
  isComplete: boolean;
  /** By `slotKey`. */
  nodeIds: Map<string, string>;
}

/** Assigns tasks so that the later services of their deployment find room. */
export class Lookahead {
  /** By stack. */
  readonly #layouts = new Map<string, Layout>();

  /** Forgets the layouts that the changes may have outdated. */
  sync(view: StoreView, changed: ChangeSet, hasFreedRoom: boolean): void {
    if (this.#layouts.size === 0) return;
    const hasOtherNodes = changed.nodes
      .values()
      .some(({ before, after }) => !isSameForPacking(before, after));
    for (const [stack, layout] of this.#layouts) {
      const isOver = deploymentIdOf(view, stack) !== layout.deploymentId;
      if (isOver || hasOtherNodes || (hasFreedRoom && !layout.isComplete)) this.#layouts.delete(stack);
    }
  }

  /** Assigns at most `limit` tasks of one group. */
  assign(round: RoundContext, tasks: PendingTasks, limit: number): AssignmentBatch {
    const first = oldest(tasks);
    const reserves = reservesAnything(first.group);
    const service = round.view.service(first.serviceId);
    const stack = stackOf(service);
    // also for a task without a reservation, which may choose the node for others by a volume
    const isDeploying = stack && deploymentIdOf(round.view, stack);
    const batch =
      service && isDeploying ? this.#guide(round, stack, service, tasks, limit) : assign(round, tasks, limit);
    if (service && reserves) this.#forgetOverrun(service, batch.assignments, tasks);
    return batch;
  }

  #guide(
    round: RoundContext,
    stack: string,
    service: Service,
    tasks: PendingTasks,
    limit: number,
  ): AssignmentBatch {
    const { name } = service.spec;
    const isKnown = this.#layouts.has(stack);
    let layout = this.#layouts.getOrInsertComputed(stack, () => layOut(round, stack));
    if (layout.bookings.length === 0) return assign(round, tasks, limit);
    if (mayFollow(round, service, tasks)) {
      const { nodeIds } = layout;
      return assign(
        { ...round, plannedNode: (task) => nodeIds.get(slotKey(name, slotOf(service, task))) },
        tasks,
        limit,
      );
    }
    if (!reservesAnything(oldest(tasks).group)) return assign(round, tasks, limit);
    // some of the bookings may have become tasks
    if (isKnown) layout = layOut(round, stack);
    this.#layouts.set(stack, layout);
    const ofOthers = layout.bookings.filter(({ demand }) => !demand.services.includes(name));
    return ofOthers.length > 0 ? assignBeside(round, ofOthers, tasks, limit) : assign(round, tasks, limit);
  }

  /** Forgets the layouts that did not expect these tasks to take room there. */
  #forgetOverrun(service: Service, assignments: TaskAssignment[], tasks: PendingTasks): void {
    for (const [stack, { nodeIds }] of this.#layouts) {
      const isExpected = ({ taskId, nodeId }: TaskAssignment): boolean => {
        const task = tasks.get(taskId)!;
        return nodeId === "" || nodeIds.get(slotKey(service.spec.name, slotOf(service, task))) === nodeId;
      };
      if (nodeIds.size > 0 && !assignments.every(isExpected)) this.#layouts.delete(stack);
    }
  }
}

function isSameForPacking(a: Node | undefined, b: Node | undefined): boolean {
  const facts = (node: Node | undefined) =>
    node && [acceptsTasks(node), node.spec, node.description?.resources];
  return isDeepStrictEqual(facts(a), facts(b));
}

function layOut(round: RoundContext, stack: string): Layout {
  const services = openServices(round.view, stack);
  const packingOf = (some: Service[]) => pack(round.usage, demandsOf(round, some), round.now);
  let { bookings, isComplete } = packingOf(services);
  // a job returns its room, so the others may fit although not all do at once
  if (!isComplete && services.some(isJob))
    ({ bookings } = packingOf(services.filter((each) => !isJob(each))));
  const nodeIds = new Map(bookings.flatMap(({ slots, info }) => slots.map((slot) => [slot, info.node.id])));
  return { deploymentId: deploymentIdOf(round.view, stack), bookings, isComplete, nodeIds };
}

/** A layout knows neither affinities nor where the successors of old tasks go. Such tasks choose their nodes themselves. */
function mayFollow({ affinities }: RoundContext, service: Service, tasks: PendingTasks): boolean {
  const hasAffinities = affinities.of(service.id) || policyOf(service.spec).affinities.length > 0;
  const isNew = ({ madeBy }: TaskRecord): boolean => madeBy?.kind === CauseKind.CAUSE_MODE;
  return !hasAffinities && !isUpdating(service) && tasks.values().every(isNew);
}

/** Assigns the tasks to the room that the bookings leave, and the rest to any. */
function assignBeside(
  round: RoundContext,
  bookings: Booking[],
  tasks: PendingTasks,
  limit: number,
): AssignmentBatch {
  const beside = withBookings(round.usage, bookings, () => assign(round, tasks, limit));
  const placed = beside.assignments.filter(({ nodeId }) => nodeId !== "");
  const rest = new Map(tasks);
  for (const { taskId } of placed) rest.delete(taskId);
  if (rest.size === 0 || (!beside.complete && placed.length > 0)) return { ...beside, assignments: placed };
  // beside its predecessor, a task needs the booked room only until that one stops
  const plannedNode = (task: TaskRecord) => predecessorsNode(round.view, task);
  const { assignments, complete } = assign({ ...round, plannedNode }, rest, limit - placed.length);
  return { assignments: [...placed, ...assignments], complete };
}

function predecessorsNode(view: StoreView, task: TaskRecord): string | undefined {
  return view
    .recordsOfService(task.serviceId)
    .find((other) => other.slot === task.slot && isLive(other) && occupiesNode(other))?.nodeId;
}
