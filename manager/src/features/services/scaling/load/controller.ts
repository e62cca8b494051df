import { isDeepStrictEqual } from "node:util";
import { type Millis, unless } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { LoadValues } from "@creel/shared/gen/cluster/v1/load.ts";
import { hasLoadTarget, type ScalingRule } from "@creel/shared/policy";
import { LOAD_NAMES } from "@creel/shared/usage-series";
import type { Controller, ControllerContext } from "../../../../orchestration/controllers/controller.ts";
import { byAge } from "../../../../orchestration/loops/slots.ts";
import { isAwake, servingTasks, sleepChanges } from "../../../../state/feature-state/mod.ts";
import type { ChangeSet, StoreView } from "../../../../state/store/mod.ts";
import { type AutoscaledService, scaledOf, scaledServices } from "../replicas.ts";
import { type AutoscalerState, advance, INITIAL_AUTOSCALER_STATE } from "./autoscaler-state.ts";
import { isUrgent } from "./decide.ts";
import { computeReading, type LoadSamples, type MeasuredService } from "./readings.ts";
import type { LoadSources } from "./sources.ts";

/** The sampling interval, normally and during a load surge. */
const SAMPLE_INTERVAL_MS = 2_000;
const SURGE_INTERVAL_MS = 1_000;

/** The autoscaler: samples each autoscaled service's load and adjusts its replicas. Idle while no such service is serving. */
export class LoadScaler implements Controller {
  readonly #sources: LoadSources;
  /** By service id. A service's state is reset when its rule changes. */
  #states = new Map<string, { rule: ScalingRule; state: AutoscalerState }>();
  #previousSamples: LoadSamples | undefined;
  /** Set only while idle: the ids of the autoscaled services. */
  #awaited: Set<string> | undefined;

  constructor(sources: LoadSources) {
    this.#sources = sources;
  }

  concerns(changes: ChangeSet): boolean {
    const { services, tasks, nodes } = changes;
    const awaited = this.#awaited;
    if (!awaited) return false;
    if (services.values().some(({ after }) => scaledOf(after))) return true;
    if (awaited.size === 0) return false;
    if (sleepChanges(changes).length > 0) return true;
    return nodes.size > 0 || tasks.values().some(({ after }) => after && awaited.has(after.serviceId));
  }

  async run(context: ControllerContext): Promise<Millis | undefined> {
    const { clock } = context;
    const startedAt = clock.now();
    const view = context.view();
    const measured = measuredServices(view);
    if (measured.length === 0) {
      const autoscaled = view.services().filter((service) => hasLoadTarget(scaledOf(service)?.rule));
      this.#awaited = new Set(autoscaled.map(({ id }) => id));
      this.#states.clear();
      this.#previousSamples = undefined;
      return undefined;
    }
    this.#awaited = undefined;
    const samples = await this.#sources.sample(context, measured);
    const { actions, values, isSurging } = this.#advance(context.view(), measured, samples, clock.now());
    const span = this.#previousSamples ? samples.at - this.#previousSamples.at : SAMPLE_INTERVAL_MS;
    this.#sources.record(view, span, values);
    this.#previousSamples = samples;
    // On a concurrent service change, the next reading decides again.
    if (actions.length > 0)
      await context.propose(actions).catch(unless("out_of_sequence", "no_such_service"));
    const interval = isSurging ? SURGE_INTERVAL_MS : SAMPLE_INTERVAL_MS;
    return Math.max(startedAt + interval, samples.at + SURGE_INTERVAL_MS / 2);
  }

  #advance(view: StoreView, measured: MeasuredService[], samples: LoadSamples, now: Millis) {
    const actions: Action[] = [];
    const values: Record<string, LoadValues> = {};
    let isSurging = false;
    const earlier = this.#states;
    this.#states = new Map();
    for (const sampled of measured) {
      const { id } = sampled.service;
      const scaled = scaledOf(view.service(id));
      if (!scaled || !isServing(view, scaled) || !isDeepStrictEqual(scaled.rule, sampled.rule)) continue;
      const known = earlier.get(id);
      const before =
        known && isDeepStrictEqual(known.rule, scaled.rule) ? known.state : INITIAL_AUTOSCALER_STATE;
      const outcome = computeReading(view, sampled, samples, this.#previousSamples);
      const { state, action } = advance(view, scaled, before, outcome, now);
      this.#states.set(id, { rule: scaled.rule, state });
      if (action) actions.push(action);
      isSurging ||= isUrgent(state.history, scaled, now);
      const loads = outcome.reading.loads.map(({ kind, total }) => [LOAD_NAMES[kind], total]);
      values[id] = { values: { Replicas: sampled.tasks.length, ...Object.fromEntries(loads) } };
    }
    return { actions, values, isSurging };
  }
}

/** Excludes stopped services, and sleeping or waking ones, whose sleep a service change would interrupt. */
function isServing(view: StoreView, { service, replicas }: AutoscaledService): boolean {
  return replicas > 0 && !service.stopped && isAwake(view, service);
}

/** Skips services without a ready task: their queued requests do not justify more tasks, which may not become ready either. */
function measuredServices(view: StoreView): MeasuredService[] {
  return scaledServices(view).flatMap((scaled) => {
    if (!hasLoadTarget(scaled.rule) || !isServing(view, scaled)) return [];
    const tasks = servingTasks(view, scaled.service).toSorted(byAge);
    return tasks.length > 0 ? [{ ...scaled, tasks }] : [];
  });
}
