import { isDeepStrictEqual } from "node:util";
import { isCreelError, type Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { LoadValues } from "@creel/shared/gen/cluster/v1/load.ts";
import { namesLoad, type ScalingRule } from "@creel/shared/policy";
import { LOAD_NAMES } from "@creel/shared/usage-series";
import type { Controller, ControllerContext } from "../../../orchestration/controllers/controller.ts";
import { byAge } from "../../../orchestration/loops/slots.ts";
import { isAwake, servingTasks, sleepChanges } from "../../../state/feature-state/mod.ts";
import type { ChangeSet, StoreView } from "../../../state/store/mod.ts";
import { type Scaled, scaledOf, scaledServices } from "../replicas.ts";
import { advance, type Course, NEW_COURSE, standingOf } from "./course.ts";
import { isUrgent } from "./decide.ts";
import { type Answers, type Measured, outcomeOf } from "./readings.ts";
import type { LoadSources } from "./sources.ts";

/** The time between two readings, and that while a load surges. */
const USUAL_MS = 2_000;
const URGENT_MS = 1_000;

/** Measures the services that scale by their load, and writes what follows. It rests while none of them serves. */
export class LoadScaler implements Controller {
  readonly #sources: LoadSources;
  /** By the ids of services. What was seen under another rule is forgotten. */
  #courses = new Map<string, { rule: ScalingRule; course: Course }>();
  #before: Answers | undefined;
  /** While it rests: the ids of the services with a rule. */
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
      const ruled = view.services().filter((service) => namesLoad(scaledOf(service)?.rule));
      this.#awaited = new Set(ruled.map(({ id }) => id));
      this.#courses.clear();
      this.#before = undefined;
      return undefined;
    }
    this.#awaited = undefined;
    const answers = await this.#sources.ask(context, measured);
    const { actions, values, hurries } = this.#advance(context.view(), measured, answers, clock.now());
    this.#sources.record(view, answers.at - (this.#before?.at ?? answers.at - USUAL_MS), values);
    this.#before = answers;
    if (actions.length > 0)
      await context.propose(actions).catch((error: unknown) => {
        // a service has changed meanwhile, and the next reading decides again
        if (!isCreelError(error, "out_of_sequence") && !isCreelError(error, "no_such_service")) throw error;
      });
    return Math.max(startedAt + (hurries ? URGENT_MS : USUAL_MS), answers.at + URGENT_MS / 2);
  }

  #advance(view: StoreView, measured: Measured[], answers: Answers, now: Millis) {
    const actions: Action[] = [];
    const values: Record<string, LoadValues> = {};
    let hurries = false;
    const earlier = this.#courses;
    this.#courses = new Map();
    for (const asked of measured) {
      const { id } = asked.service;
      const scaled = scaledOf(view.service(id));
      if (!scaled || !isServing(view, scaled) || !isDeepStrictEqual(scaled.rule, asked.rule)) continue;
      const known = earlier.get(id);
      const before = known && isDeepStrictEqual(known.rule, scaled.rule) ? known.course : NEW_COURSE;
      const outcome = outcomeOf(view, asked, answers, this.#before);
      const { course, action } = advance(view, scaled, before, outcome, now);
      this.#courses.set(id, { rule: scaled.rule, course });
      if (action) actions.push(action);
      hurries ||= isUrgent(course.seen, standingOf(scaled), now);
      const loads = outcome.reading.loads.map(({ kind, total }) => [LOAD_NAMES[kind], total]);
      values[id] = { values: { Replicas: asked.tasks.length, ...Object.fromEntries(loads) } };
    }
    return { actions, values, hurries };
  }
}

/** Neither stopped, nor on its way into or out of a sleep, which a change of the service would end. */
function isServing(view: StoreView, { service, replicas }: Scaled): boolean {
  return replicas > 0 && isAwake(view, service);
}

/** Requests that wait for a service without a ready task are no reason for more tasks that may not get ready either. */
function measuredServices(view: StoreView): Measured[] {
  return scaledServices(view).flatMap((scaled) => {
    if (!namesLoad(scaled.rule) || !isServing(view, scaled)) return [];
    const tasks = servingTasks(view, scaled.service).toSorted(byAge);
    return tasks.length > 0 ? [{ ...scaled, tasks }] : [];
  });
}
