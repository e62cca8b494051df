import { type Millis, maxOf, minOf, unless } from "@creel/shared";
import { humanDuration } from "@creel/shared/duration";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { write } from "@creel/shared/kind";
import { SLEEPS } from "@creel/shared/kinds/sleep";
import type { Activity, ProxyActivity } from "../../diagnostics/proxies/activity.ts";
import type { Controller, ControllerContext } from "../../orchestration/controllers/controller.ts";
import type { ChangeSet, StoreView } from "../../state/store/mod.ts";
import { unlessLeased } from "./leases.ts";
import { DOZE_MS } from "./loop.ts";
import { Needs } from "./needs.ts";
import { change, fallAsleep, isStopped } from "./phases.ts";
import { isSite, type Sleeper, sleepersOf } from "./sleepers.ts";

/** How often the proxies are asked whether they know of a doze. */
const CONFIRM_MS = 50;
/** After numbers that were missing. */
const RETRY_MS = 5_000;
/** After a doze that was not confirmed, which has held requests up. */
const AFTER_DOZE_MS = 6 * DOZE_MS;

/**
 * Lets services fall asleep that have had no request for their idle time. It asks the proxies only when that time may be over, and
 * acts only on numbers of all nodes that it has just got.
 */
export class IdleWatch implements Controller {
  readonly #activity: Pick<ProxyActivity, "read">;
  /** The time before which a service cannot be idle, by what the proxies have said last. */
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
    const asked = [...this.#dueTimes(context.view(), clock.now())].flatMap(([id, at]) =>
      at <= clock.now() ? [id] : [],
    );
    if (asked.length > 0) {
      const { services } = await this.#activity.read(context, asked);
      const [view, now] = [context.view(), clock.now()];
      const due = this.#dueTimes(view, now);
      const writes = new Map<Sleeper, ObjectWrite>();
      for (const id of asked) {
        const sleeper = (due.get(id) ?? Infinity) <= now ? sleepersOf(view).get(id) : undefined;
        const next = sleeper && this.#judge(view, sleeper, services.get(id), now);
        if (sleeper && next) writes.set(sleeper, next);
      }
      // a request or a command has come first
      await context
        .propose(inGroups(view, writes).map((group) => write(group)))
        .catch(unless("out_of_sequence"));
    }
    const next = minOf([...this.#dueTimes(context.view(), clock.now()).values()]);
    return Number.isFinite(next) ? Math.max(next, clock.now() + CONFIRM_MS) : undefined;
  }

  /** When to ask about each service that is awake or dozes. */
  #dueTimes(view: StoreView, now: Millis): Map<string, Millis> {
    const sleepers = sleepersOf(view);
    const times = new Map<string, Millis>();
    this.#hasSleepers = sleepers.size > 0;
    for (const id of this.#notBefore.keys()) if (!sleepers.has(id)) this.#notBefore.delete(id);
    if (!this.#hasSleepers) return times;
    const needs = new Needs(view);
    for (const [id, sleeper] of sleepers) {
      const { idleMs } = sleeper;
      const phase = view.of(SLEEPS).get(id)?.phase;
      if (phase === "dozing") times.set(id, now);
      else if (phase) this.#notBefore.delete(id);
      const calmSince = phase || idleMs === undefined ? undefined : needs.calmSince(sleeper);
      if (calmSince === undefined || idleMs === undefined) continue;
      const known = this.#notBefore.get(id);
      times.set(id, Math.max(calmSince + idleMs, known?.idleMs === idleMs ? known.at : 0));
    }
    for (const [id, sleeper] of sleepers)
      if (times.has(id))
        times.set(
          id,
          maxOf(
            groupOf(view, sleeper).map(({ service }) => times.get(service.id) ?? Infinity),
            0,
          ),
        );
    return times;
  }

  #judge(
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
        ? change(sleep, { phase: "asleep", since: now })
        : undefined;
    }
    const pause = activity?.isComplete ? Math.ceil(idleMs - activity.idleMs) : RETRY_MS;
    this.#notBefore.set(service.id, { at: now + pause, idleMs });
    if (pause > 0) return undefined;
    return fallAsleep(view, sleeper, `it had no request for ${humanDuration(idleMs).toLowerCase()}`, now);
  }
}

/** The sites that fall asleep together: those of a preview that still run, or else one alone. */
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
