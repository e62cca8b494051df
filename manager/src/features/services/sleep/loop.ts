import { type Millis, minOf } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Sleep } from "@creel/shared/gen/cluster/v1/sleep.ts";
import { write } from "@creel/shared/kind";
import { SLEEPS } from "@creel/shared/kinds/sleep";
import { terminationCause } from "../../../diagnostics/causes/cause.ts";
import { progressTimeoutOf } from "../../../diagnostics/causes/deadline.ts";
import { Progress } from "../../../diagnostics/causes/progress.ts";
import { waitingCause } from "../../../diagnostics/causes/waiting.ts";
import type { LoopOptions } from "../../../feature.ts";
import type { Loop } from "../../../orchestration/loops/mod.ts";
import { exitedOnItsOwn, restartsBefore } from "../../../orchestration/loops/restart-policy.ts";
import { isWanted, type StoreView } from "../../../state/store/mod.ts";
import { unlessLeased } from "./leases.ts";
import { WakeReasons } from "./needs.ts";
import { endSleep, failWake, fallAsleep, isUp, sleepingDependencies, updateSleep, wake } from "./phases.ts";
import { type Sleeper, sleepersOf } from "./sleepers.ts";

/** A doze is abandoned if the proxies do not confirm it within this time. */
export const DOZE_MS = 5_000;
/** Minimum uptime of a service without a route after a start or change, so that waiting clients see it running. */
const MIN_AWAKE_MS = 5_000;
/** A wake fails after this many exits of a replica. The first exit may only mean that its database was not listening yet. */
const MAX_EXITS = 3;

interface Round {
  view: StoreView;
  needs: WakeReasons;
  now: Millis;
  /** Nodes could not report while there was no leader. */
  leadsSince: Millis;
}

/** Writes to propose, a time to check again, or nothing. */
type Step = ObjectWrite | ObjectWrite[] | Millis | undefined;

/**
 * Drives the sleep transitions that depend only on the store. `IdleWatch` and `DemandWatch` handle those that depend on
 * traffic.
 */
export function sleeps({ isDryRun }: Pick<LoopOptions, "isDryRun">): Loop {
  let leadsSince: Millis | undefined;
  return (view, _changed, { now }) => {
    leadsSince ??= now;
    const sleepers = sleepersOf(view);
    const records = view.of(SLEEPS);
    if (sleepers.size + records.size === 0) return { actions: [] };
    const round: Round = { view, needs: new WakeReasons(view), now, leadsSince };
    const steps: Step[] = records
      .list()
      .flatMap((sleep) => (sleepers.has(sleep.id) ? [] : [endSleep(sleep)]));
    for (const sleeper of sleepers.values()) {
      const sleep = records.get(sleeper.service.id);
      if (sleep) steps.push(advance(round, sleeper, sleep));
      else if (!isDryRun && sleeper.idleMs === undefined) steps.push(sleepAfterDependents(round, sleeper));
    }
    const actions = steps.flatMap((step) => (typeof step === "object" ? [write([step].flat())] : []));
    return { actions, wakeAt: minOf(steps.filter((step) => typeof step === "number")) };
  };
}

/** A service without a route falls asleep after those that depend on it. */
function sleepAfterDependents({ view, needs, now }: Round, sleeper: Sleeper): Step {
  const since = needs.stableSince(sleeper);
  if (since === undefined) return undefined;
  if (now < since + MIN_AWAKE_MS) return since + MIN_AWAKE_MS;
  const names = sleeper.dependents.map(({ service }) => service.spec.name);
  const reason = `${names.join(" and ")} ${names.length > 1 ? "sleep" : "sleeps"}`;
  return [fallAsleep(view, sleeper, reason, now), unlessLeased(sleeper.service.id)];
}

function advance(round: Round, sleeper: Sleeper, sleep: Sleep): Step {
  const { view, needs, now } = round;
  const { phase } = sleep;
  if (phase === "due" || phase === "starting") {
    const { specVersion } = sleeper.service;
    if (specVersion !== sleep.specVersion)
      return updateSleep(sleep, { specVersion, since: now, failure: undefined });
    return phase === "due" ? awaitDependencies(round, sleeper, sleep) : awaitStart(round, sleeper, sleep);
  }
  const reason = needs.byChange(sleeper) ?? (phase === "failed" ? undefined : needs.byOthers(sleeper));
  if (reason !== undefined) return wake(view, sleeper, sleep, reason, now);
  if (phase === "dozing") return now < sleep.since + DOZE_MS ? sleep.since + DOZE_MS : endSleep(sleep);
  if (phase === "asleep") return undefined;
  const retryAt = sleep.failure?.retryAt ?? 0;
  return now < retryAt ? retryAt : updateSleep(sleep, { phase: "asleep" });
}

/** Needs no timeout, since each dependency eventually wakes or fails. */
function awaitDependencies({ view, needs, now }: Round, sleeper: Sleeper, sleep: Sleep): Step {
  const awaited = sleepingDependencies(view, sleeper);
  const failed = awaited.find(({ phase }) => phase === "failed");
  // During an update, start despite a failed dependency: the update may be the fix, and has its own checks.
  if (awaited.length === 0 || (failed && needs.isBeingChanged(sleeper.service)))
    return updateSleep(sleep, { phase: "starting", since: now });
  if (!failed?.failure) return undefined;
  const text = `${view.service(failed.id)?.spec.name}, which it needs, has not woken: ${failed.failure.text}`;
  return failWake(view, sleep, { code: "wake-dependency", text, retryAt: failed.failure.retryAt }, now);
}

/** A preview's site may call any of the preview's services, so wait for them, for up to half of the request hold time. */
function awaitCompanions({ view, needs, now }: Round, sleeper: Sleeper, sleep: Sleep): Step {
  const deadline = sleep.since + sleeper.waitMs / 2;
  if (!sleep.awaitsPreview || now >= deadline || needs.isBeingChanged(sleeper.service))
    return endSleep(sleep);
  const isAwaited = (other: Sleeper): boolean =>
    !view.of(SLEEPS).get(other.service.id)?.failure && !isUp(view, other, now);
  return sleeper.companions.some(isAwaited) ? deadline : endSleep(sleep);
}

function awaitStart(round: Round, sleeper: Sleeper, sleep: Sleep): Step {
  const { view, needs, now, leadsSince } = round;
  const { service, waitMs } = sleeper;
  if (isUp(view, sleeper, now)) return awaitCompanions(round, sleeper, sleep);
  if (needs.isBeingChanged(service)) return undefined;
  const progress = new Progress(view, service, now);
  const tasks = progress.tasks.filter(({ createdAt }) => createdAt >= sleep.since);
  const ended = tasks.findLast(exitedOnItsOwn);
  if (ended && (restartsBefore(ended) + 1 >= MAX_EXITS || !tasks.some(isWanted)))
    return failWake(view, sleep, { code: "wake-crashed", text: terminationCause(view, ended).text }, now);
  const timeout = Math.max(waitMs, progressTimeoutOf(service, tasks, 0));
  const deadline = Math.max(sleep.since, leadsSince) + timeout;
  if (now < deadline) return deadline;
  const text = `no task was ready after ${Math.round(timeout / 1000)} s: ${waitingCause(view, service, progress).text}`;
  return failWake(view, sleep, { code: "wake-timeout", text }, now);
}
