import { type Millis, maxOf, minOf, unless } from "@creel/shared";
import { humanDuration } from "@creel/shared/duration";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { write } from "@creel/shared/kind";
import { SLEEPS } from "@creel/shared/kinds/sleep";
import type { Activity, ProxyActivity } from "../../../diagnostics/proxies/activity.ts";
import type { Controller, ControllerContext } from "../../../orchestration/controllers/controller.ts";
import type { ChangeSet, StoreView } from "../../../state/store/mod.ts";
import { unlessLeased } from "./leases.ts";
import { DOZE_MS } from "./loop.ts";
import { WakeReasons } from "./needs.ts";
import { fallAsleep, isStopped, updateSleep } from "./phases.ts";
import { isSite, type Sleeper, sleepersOf } from "./sleepers.ts";

/** Poll interval while waiting for the proxies to confirm a doze. */
const CONFIRM_MS = 50;
/** Retry delay after incomplete activity data. */
const RETRY_MS = 5_000;
/** Backoff after an unconfirmed doze, since dozing delays requests. */
const AFTER_DOZE_MS = 6 * DOZE_MS;

/**
 * Puts services to sleep after their idle time without a request. A service first dozes: it keeps its tasks until all proxies
 * confirm that it is quiet. The proxies are queried only when the idle time may have elapsed, and decisions need fresh data
 * from all nodes.
 */
export class IdleWatch implements Controller {
  readonly #activity: Pick<ProxyActivity, "read">;
  /** The earliest time at which each service can be idle, according to the last proxy reports. */
  #notBefore = new Map<string, { at: Millis; idleMs: number }>();
  #hasSleepers = false;

  constructor(activity: Pick<ProxyActivity, "read">) {
    this.#activity = activity;
  }

  concerns(changes: ChangeSet): boolean {
    if (changes.services.size + changes.nodes.size > 0) return true;
    // deployments, probations, operations on volumes and other sleeps are all among the objects
    return this.#hasSleepers && changes.tasks.size + changes.objects.size > 0;
  }

  async run(context: ControllerContext): Promise<Millis | undefined> {
    const { clock } = context;
    const dueIds = [...this.#dueTimes(context.view(), clock.now())].flatMap(([id, at]) =>
      at <= clock.now() ? [id] : [],
    );
    if (dueIds.length > 0) {
      const { services } = await this.#activity.read(context, dueIds);
      const [view, now] = [context.view(), clock.now()];
      const due = this.#dueTimes(view, now);
      const writes = new Map<Sleeper, ObjectWrite>();
      for (const id of dueIds) {
        const sleeper = (due.get(id) ?? Infinity) <= now ? sleepersOf(view).get(id) : undefined;
        const next = sleeper && this.#nextTransition(view, sleeper, services.get(id), now);
        if (sleeper && next) writes.set(sleeper, next);
      }
      // A conflict means that a request or command arrived first.
      await context
        .propose(inGroups(view, writes).map((group) => write(group)))
        .catch(unless("out_of_sequence"));
    }
    const next = minOf([...this.#dueTimes(context.view(), clock.now()).values()]);
    return Number.isFinite(next) ? Math.max(next, clock.now() + CONFIRM_MS) : undefined;
  }

  /** The next check time of each awake or dozing service. */
  #dueTimes(view: StoreView, now: Millis): Map<string, Millis> {
    const sleepers = sleepersOf(view);
    const times = new Map<string, Millis>();
    this.#hasSleepers = sleepers.size > 0;
    for (const id of this.#notBefore.keys()) if (!sleepers.has(id)) this.#notBefore.delete(id);
    if (!this.#hasSleepers) return times;
    const needs = new WakeReasons(view);
    for (const [id, sleeper] of sleepers) {
      const { idleMs } = sleeper;
      const phase = view.of(SLEEPS).get(id)?.phase;
      if (phase === "dozing") times.set(id, now);
      else if (phase) this.#notBefore.delete(id);
      const stableSince = phase || idleMs === undefined ? undefined : needs.stableSince(sleeper);
      if (stableSince === undefined || idleMs === undefined) continue;
      const known = this.#notBefore.get(id);
      times.set(id, Math.max(stableSince + idleMs, known?.idleMs === idleMs ? known.at : 0));
    }
    const timeOf = ({ service }: Sleeper): Millis => times.get(service.id) ?? Infinity;
    for (const [id, sleeper] of sleepers)
      if (times.has(id)) times.set(id, maxOf(groupOf(view, sleeper).map(timeOf), 0));
    return times;
  }

  #nextTransition(
    view: StoreView,
    sleeper: Sleeper,
    activity: Activity | undefined,
    now: Millis,
  ): ObjectWrite | undefined {
    const { service, idleMs = 0 } = sleeper;
    const sleep = view.of(SLEEPS).get(service.id);
    if (sleep) {
      if (now - sleep.since > DOZE_MS / 2)
        this.#notBefore.set(service.id, { at: now + AFTER_DOZE_MS, idleMs });
      return activity?.quietSleep === sleep.number
        ? updateSleep(sleep, { phase: "asleep", since: now })
        : undefined;
    }
    const pause = activity?.isComplete ? Math.ceil(idleMs - activity.idleMs) : RETRY_MS;
    this.#notBefore.set(service.id, { at: now + pause, idleMs });
    if (pause > 0) return undefined;
    return fallAsleep(view, sleeper, `it had no request for ${humanDuration(idleMs).toLowerCase()}`, now);
  }
}

/** The sites that fall asleep together: all running sites of a preview, or else just this site. */
function groupOf(view: StoreView, site: Sleeper): Sleeper[] {
  return [site, ...site.companions.filter((other) => isSite(other) && !isStopped(view, other))];
}

/** The writes of each group whose sites all take the same step. */
function inGroups(view: StoreView, writes: Map<Sleeper, ObjectWrite>): ObjectWrite[][] {
  const phaseOf = ({ service }: Sleeper): string | undefined => view.of(SLEEPS).get(service.id)?.phase;
  return [...writes.keys()].flatMap((site) => {
    const group = groupOf(view, site);
    const isFirst = group.every(({ service }) => service.id >= site.service.id);
    if (!isFirst || !group.every((each) => writes.has(each) && phaseOf(each) === phaseOf(site))) return [];
    return [group.flatMap((each) => [writes.get(each) ?? [], unlessLeased(each.service.id)].flat())];
  });
}
