import type { Millis } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { type SiteFailure, SiteFailureKind } from "@creel/shared/gen/cluster/v1/site_failures.ts";
import { write } from "@creel/shared/kind";
import { MAINTENANCES } from "@creel/shared/kinds/routes";
import { SITE_FAILURES } from "@creel/shared/kinds/site-failures";
import { taskName } from "../../../diagnostics/causes/format.ts";
import { type RouteReport, routeCounter } from "../../../diagnostics/proxies/counters.ts";
import { type Sample, sampleProxies } from "../../../diagnostics/proxies/sampler.ts";
import type { Controller, ControllerContext } from "../../../orchestration/controllers/controller.ts";
import { isAwake, sleepChanges } from "../../../state/feature-state/mod.ts";
import { mayServePort } from "../../../state/serving/ports.ts";
import {
  acceptsTraffic,
  type ChangeSet,
  changesOf,
  conditionText,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { type Claim, maintenanceOf, servedClaims } from "./claims.ts";
import { isDashboard } from "./dashboard-route.ts";
import { ejectionWrites } from "./ejections.ts";
import { ErrorStreak } from "./error-streak.ts";
import { type Interval, Traffic } from "./traffic.ts";

const INTERVAL_MS = 10_000;
const TIMEOUT_MS = 5_000;

/** The monitoring state of a route, for one version of its service. */
interface RouteState {
  version: string;
  errors: ErrorStreak;
  traffic: Traffic;
  unreachableSince: Millis | undefined;
}

type Failure = Pick<SiteFailure, "since" | "fault" | "detail">;

/** Polls the proxies' route metrics and stores which routes and replicas are failing. Idle while there are no routes. */
export class FailureWatch implements Controller {
  #samples: Sample<RouteReport>[] = [];
  #watched = new Map<string, RouteState>();

  concerns(changes: ChangeSet): boolean {
    if (this.#watched.size > 0) return false;
    const hasWoken = sleepChanges(changes).some((each) => each.hasWoken);
    return hasWoken || changes.services.size + changesOf(MAINTENANCES, changes).length > 0;
  }

  async run(context: ControllerContext): Promise<Millis | undefined> {
    const { clock } = context;
    const hasRoutes = watchedClaims(context.view()).length > 0;
    const nodes = hasRoutes ? context.view().nodes() : [];
    this.#samples = await sampleProxies(context, routeCounter(TIMEOUT_MS), nodes, this.#samples);
    const [view, now] = [context.view(), clock.now()];
    const ejected = this.#samples.flatMap(({ value }) => value?.ejectedTasks ?? []);
    const writes = [...this.#evaluate(view, now), ...ejectionWrites(view, ejected, now)];
    if (writes.length > 0) await context.propose([write(writes)]);
    return this.#watched.size > 0 ? clock.now() + INTERVAL_MS : undefined;
  }

  #evaluate(view: StoreView, now: Millis): ObjectWrite[] {
    const recorded = view.of(SITE_FAILURES);
    const problems = this.#samples.flatMap(({ value }) => value?.problems ?? []);
    const unreachable = new Map(problems.map(({ taskId, text }) => [taskId, text]));
    const before = this.#watched;
    const failing = new Set<string>();
    const writes: ObjectWrite[] = [];
    this.#watched = new Map();
    for (const claim of watchedClaims(view)) {
      const { route, service } = claim;
      const record = currentFailure(view, claim);
      const version = `${service.id} ${service.specVersion}`;
      const known = before.get(route.id);
      const watched = known?.version === version ? known : initialState(version, record, now);
      this.#watched.set(route.id, watched);
      // Skip the first sample of a version, which may include the previous version's responses. A site without tasks is already
      // known to be down.
      const hasTasks = view.recordsOfService(service.id).some(acceptsTraffic);
      if (!hasTasks) watched.errors = new ErrorStreak(now);
      else if (watched === known)
        watched.errors.add(watched.traffic.sample(this.#intervals(route.id), now), now);
      const failure = failureOf(view, claim, watched, unreachable, now);
      if (!failure) continue;
      failing.add(route.id);
      const own = { id: route.id, meta: undefined, serviceId: service.id, specVersion: service.specVersion };
      if (record?.fault !== failure.fault) writes.push(SITE_FAILURES.put({ ...own, ...failure }));
    }
    for (const { id } of recorded.list()) if (!failing.has(id)) writes.push(SITE_FAILURES.remove(id));
    return writes;
  }

  /** Each node's current and previous counters. A node that missed the previous poll has no baseline and is skipped. */
  #intervals(routeId: string): Interval[] {
    return this.#samples.flatMap(({ value, before }): Interval[] => {
      const now = value?.routes.get(routeId);
      return now && before?.value ? [[now, before.value.routes.get(routeId)]] : [];
    });
  }
}

/** The recorded failure of a route, unless its service has changed since. */
export function currentFailure(view: StoreView, { route, service }: Claim): SiteFailure | undefined {
  const record = view.of(SITE_FAILURES).get(route.id);
  return record?.serviceId === service.id && record.specVersion === service.specVersion ? record : undefined;
}

const watchedClaims = (view: StoreView): Claim[] =>
  servedClaims(view).filter(
    (claim) =>
      !claim.route.redirect &&
      !isDashboard(claim.service) &&
      !maintenanceOf(view, claim) &&
      isAwake(view, claim.service) &&
      !claim.service.stopped,
  );

/** Creates the monitoring state, resuming any failure that a previous leader recorded. */
function initialState(version: string, record: SiteFailure | undefined, now: Millis): RouteState {
  const since = (fault: SiteFailureKind) => (record?.fault === fault ? record.since : undefined);
  return {
    version,
    traffic: new Traffic(),
    errors: new ErrorStreak(now, since(SiteFailureKind.SITE_FAILURE_ERRORS)),
    unreachableSince: since(SiteFailureKind.SITE_FAILURE_UNREACHABLE),
  };
}

function failureOf(
  view: StoreView,
  { service, route: { port } }: Claim,
  watched: RouteState,
  unreachable: Map<string, string>,
  now: Millis,
): Failure | undefined {
  const tasks = view.recordsOfService(service.id).filter(acceptsTraffic);
  const [task] = tasks;
  // check the port only on current tasks: an older version may use a different one
  const unreachableReason = (each: TaskRecord): string | undefined =>
    each.specVersion !== service.specVersion || mayServePort(each, port)
      ? unreachable.get(each.id)
      : conditionText({ task: each, port });
  const isUnreachable = task !== undefined && tasks.every(unreachableReason);
  const since = isUnreachable ? (watched.unreachableSince ?? now) : undefined;
  watched.unreachableSince = since;
  // require two consecutive polls: an exiting task is unreachable shortly before the managers learn of its exit
  if (task && since !== undefined && since < now) {
    const detail = `${taskName(view, task)}: ${unreachableReason(task)}`;
    return { since, fault: SiteFailureKind.SITE_FAILURE_UNREACHABLE, detail };
  }
  const { errors } = watched;
  if (!errors.isFailing) return undefined;
  const total = errors.total();
  const detail = `${total.errors} of ${total.requests} requests got a server error or no response`;
  return { since: errors.since ?? now, fault: SiteFailureKind.SITE_FAILURE_ERRORS, detail };
}
