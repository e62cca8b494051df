import { type Clock, CreelError, type Millis, messageOf, type Random } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type {
  Dependency,
  Deployment,
  StackChange,
  StackContent,
  StackService,
} from "@creel/shared/gen/cluster/v1/stacks.ts";
import { policyOf } from "@creel/shared/policy";
import { coreProposalFor } from "../../../control/core-requests.ts";
import { checkFeatures } from "../../../control/features.ts";
import type { RequestContext } from "../../../control/proposal.ts";
import type { LoopContext } from "../../../orchestration/loops/mod.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { keepVolumesOf } from "../../data/kept-copies/record.ts";

/** One round of the loop for one deployment. */
export interface Round {
  view: StoreView;
  now: Millis;
  /** When this manager became the leader. */
  leadsSince: Millis;
  /** A copy of the deployment, which the round changes and then stores. */
  deployment: Deployment;
  content: StackContent;
  /** The context for internal requests, which are validated like user requests. */
  requests: RequestContext;
  /** A dry run for `creel plan`. Tasks that do not run cause no failure, so that it shows the whole change. */
  isDryRun: boolean;
  /** Whether a later deployment of the stack waits. */
  isAwaited: boolean;
  newId: LoopContext["newId"];
  actions: Action[];
  warnings: string[];
  wakeAt: Millis;
}

export type Timer = Pick<Round, "now" | "wakeAt">;

/** Whether `time` has been reached. If not, schedules a wake-up for it. */
export function isDue(timer: Timer, time: Millis): boolean {
  if (time > timer.now) timer.wakeAt = Math.min(timer.wakeAt, time);
  return time <= timer.now;
}

/** Adapts a loop's context for requests. Omits Raft's status, which no deployment request reads. */
export function requestContext(
  view: StoreView,
  { now, newSecret }: LoopContext,
  checks: RequestContext["checks"],
): RequestContext {
  const clock: Pick<Clock, "now"> = { now: () => now };
  const random: Pick<Random, "bytes"> = { bytes: (count) => newSecret().subarray(0, count) };
  return { view, clock, random, checks } as RequestContext;
}

/** Adds the actions of a request; throws if the managers refuse it. Returns the id of its object. */
export function request(round: Round, kind: NonNullable<ControlRequest["kind"]>): string {
  checkFeatures({ kind }, round.requests.view);
  const { id, actions, warnings } = coreProposalFor({ kind }, round.requests);
  for (const action of actions) round.actions.push(action);
  for (const warning of warnings) round.warnings.push(warning);
  return id;
}

/** Runs `attempt`, and returns the error message if the managers reject one of its requests. */
export function rejectionOf(attempt: () => void): string | undefined {
  try {
    attempt();
    return undefined;
  } catch (error) {
    if (!(error instanceof CreelError)) throw error;
    return messageOf(error);
  }
}

/** Removes a service without the checks of a request. */
export const serviceRemoval = (id: string): Action => ({ kind: { $case: "removeService", value: id } });

/** Removes a service from a stack that goes on, so that its volumes become kept copies. */
export function requestRemoval(round: Round, service: Service): void {
  request(round, { $case: "removeService", value: service.id });
  for (const action of keepVolumesOf(round.view, service, round.now)) round.actions.push(action);
}

export function requestUpdate(round: Round, { id, meta }: Service, spec: ServiceSpec): void {
  request(round, {
    $case: "updateService",
    value: { id, version: meta?.version ?? 0, spec, rollback: false },
  });
}

const byName = new WeakMap<StackContent, Map<string, StackService>>();

/** The service of this name among the deployment's objects. */
export function serviceIn({ content }: Round, name: string): StackService {
  const index = () => new Map(content.services.map((each) => [each.spec.name, each]));
  return byName.getOrInsertComputed(content, index).get(name)!;
}

/** The `depends_on` entries of the deployment's services that name this one. */
export function dependenciesOn(round: Round, name: string): Dependency[] {
  return round.deployment.steps
    .flatMap((other) => serviceIn(round, other.service).dependsOn)
    .filter(({ service }) => service === name);
}

export const isAwaitedAs = (round: Round, name: string, condition: Dependency["condition"]): boolean =>
  dependenciesOn(round, name).some((each) => each.condition === condition);

/** The service, and those of the stack that it needs directly or through others. */
export function dependenciesOf({ services }: StackContent, name: string): Set<string> {
  const needed = new Set(services.filter(({ spec }) => spec.name === name));
  for (const { spec, dependsOn } of needed) {
    const names = [...dependsOn, ...policyOf(spec).dependencies()].map(({ service }) => service);
    for (const other of services) if (names.includes(other.spec.name)) needed.add(other);
  }
  return new Set([name, ...needed.values().map(({ spec }) => spec.name)]);
}

export const actionFor = ({ changes }: Deployment, service: string): StackChange["action"] | undefined =>
  changes.find(({ kind, name }) => kind === "service" && name === service)?.action;

export const isUpdated = (deployment: Deployment, service: string): boolean =>
  actionFor(deployment, service) === "update";
