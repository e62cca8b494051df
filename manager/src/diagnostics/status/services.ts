import { minOf, type WhyCause } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import type { ServiceState } from "@creel/shared/api/overview";
import type { Risk } from "@creel/shared/api/status";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { unfitOf } from "../../orchestration/scheduler/mod.ts";
import { sleepsSoundly, updatePlanOf } from "../../state/feature-state/mod.ts";
import {
  acceptsTraffic,
  errorCodeOf,
  hasFailed,
  isUpdating,
  lacksImage,
  type PortFault,
  type StoreView,
  stackOf,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { type CauseSource, causeLines, type Facts, type Finding, serviceSubject } from "../causes/finding.ts";
import { endText, taskName } from "../causes/format.ts";
import { lackingImage } from "../causes/lacking-image.ts";
import { currentPortFaults } from "../causes/ports.ts";
import type { Replicas } from "../causes/replicas.ts";
import { START_MS } from "../causes/shortfall.ts";
import { type Verdict, verdictOf } from "../causes/verdict.ts";
import { whyService } from "../why/service.ts";
import { nodeDownId } from "./nodes.ts";

/** A replica that is back within this time is worth no alert. */
export const ALERT_DELAY_MS = 30_000;

/** A service's replicas, its problems, and both in a word. */
export interface ServiceHealth {
  service: Service;
  replicas: Replicas;
  portFaults: PortFault[];
  findings: Finding[];
  state: ServiceState;
  /** Its tasks may be stopped on purpose. */
  isOnHold: boolean;
}

/** A service whose tasks may be stopped on purpose. */
export type ServiceHold = [serviceId: string, reason: string];

/** What a feature adds to `creel status`, and so to alerts. */
export interface StatusSource extends CauseSource {
  /** Problems that are listed before those of the services, as these may follow from them. */
  firstFindings?(facts: Facts, services: ServiceHealth[]): Finding[];
  findings?(facts: Facts, services: ServiceHealth[]): Finding[];
  risks?(view: StoreView): Risk[];
  servicesOnHold?(view: StoreView): ServiceHold[];
  /** For a service that is not judged by its running replicas. */
  judge?(facts: Facts, service: Service, verdict: Verdict): Judgement | undefined;
}

/** A service's own problem, and its state with that problem. */
export interface Judgement {
  finding: Finding | undefined;
  state(service: Service, replicas: Replicas, finding?: Finding): ServiceState;
}

/** Facts for a status. */
export interface StatusFacts extends Facts {
  sources: readonly StatusSource[];
}

/** Judges one service for `creel status`. */
export function serviceHealth(facts: StatusFacts, service: Service, holdReason?: string): ServiceHealth {
  const isOnHold = holdReason !== undefined;
  const verdict = verdictOf(facts.view, service, facts.now);
  const { replicas } = verdict;
  const [judged] = facts.sources.flatMap((source) => source.judge?.(facts, service, verdict) ?? []);
  const portFaults = currentPortFaults(facts.view, service);
  const own = judged
    ? judged.finding
    : (unfitFinding(facts, service) ??
      replicaFinding(facts, service, verdict) ??
      portFinding(facts, service, portFaults));
  if (isOnHold && own?.Kind === "replicas-missing") {
    own.Severity = "pending";
    own.Summary += ` while ${holdReason}`;
  }
  const findings = [own, updateFinding(facts, service, verdict, own)].filter((each) => each !== undefined);
  const stack = stackOf(service);
  if (stack !== undefined) for (const finding of findings) finding.silencedWith = [stack];
  const state =
    !judged && sleepsSoundly(facts.view, service)
      ? "asleep"
      : (judged?.state ?? stateOf)(service, replicas, own);
  return { service, replicas, portFaults, findings, state, isOnHold };
}

function stateOf(service: Service, { running }: Replicas, own?: Finding): ServiceState {
  if (own && own.Severity !== "pending") return own.Severity === "critical" ? "down" : "degraded";
  if (isUpdating(service)) return "updating";
  if (own) return "starting";
  return running === 0 ? "stopped" : "running";
}

const isUpdateCause = ({ code }: WhyCause) => code === "update" || code === "update-paused";

/** A global service that no node can run. */
function unfitFinding({ view, now }: Facts, service: Service): Finding | undefined {
  const unfit = unfitOf(view, service);
  if (!unfit?.isFault) return undefined;
  const Subject = serviceSubject(service);
  return {
    ID: `service/${service.id}`,
    Kind: "replicas-missing",
    Severity: "critical",
    Subject,
    Summary: `${Subject.Name} has no node to run on`,
    since: service.meta?.updatedAt ?? now,
    alertDelay: ALERT_DELAY_MS,
    causes: () => [unfit.text],
  };
}

/** Whether the service's last failure was of a task that its node could not set up. `known`: for want of a history. */
function isRejected(view: StoreView, { id }: Service, known: TaskRecord): boolean {
  const failed = view.recordsOfService(id).filter(hasFailed);
  const last = failed.reduce((a, b) => (b.updatedAt >= a.updatedAt ? b : a), known);
  return errorCodeOf(last) === "rejected" || (!hasFailed(last) && lacksImage(last));
}

/** Missing replicas and a crash loop are one problem, so that one turning into the other is no new alert. */
function replicaFinding(
  facts: Facts,
  service: Service,
  { replicas: { desired, running, missing }, shortfall }: Verdict,
): Finding | undefined {
  if (!shortfall) return undefined;
  const Subject = serviceSubject(service);
  const count = `${running} of ${plural(desired, "task")} running`;
  const common = {
    ID: `service/${service.id}`,
    Subject,
    since: shortfall.since,
    causes: () => causeLines(whyService(facts, service), (cause) => !isUpdateCause(cause)),
  };
  const Severity = running === 0 ? "critical" : "warning";
  if (shortfall.code === "failing") {
    // between the end of a task and its replacement, `why` has nothing to say
    const failure = shortfall.task;
    const causes = () => {
      const lines = common.causes();
      return lines.length > 0 ? lines : [`${taskName(facts.view, failure)}: ${endText(facts.view, failure)}`];
    };
    const failing = { ...common, causes, Severity, alertDelay: 0 } as const;
    if (!isRejected(facts.view, service, failure))
      return { ...failing, Kind: "crash-loop", Summary: `${Subject.Name} is in a crash loop: ${count}` };
    if (missing.length === 0) return undefined;
    const image = lackingImage(facts.view, service);
    return {
      ...failing,
      Kind: "replicas-missing",
      Summary: `${Subject.Name} cannot ${image ? `get its image ${image.name}` : "be set up"}: ${count}`,
      ...(image?.lostNodeId && { CausedBy: nodeDownId(image.lostNodeId) }),
    };
  }
  const lostNodeId = shortfall.code === "missing" ? shortfall.lostNodeId : "";
  return {
    ...common,
    Kind: "replicas-missing",
    Severity: shortfall.code === "starting" ? "pending" : Severity,
    Summary: `${Subject.Name}: ${count}`,
    alertDelay: ALERT_DELAY_MS,
    ...(lostNodeId !== "" && { CausedBy: nodeDownId(lostNodeId) }),
  };
}

/** Tasks that run, but do not serve a port. */
function portFinding(facts: Facts, service: Service, faults: PortFault[]): Finding | undefined {
  if (faults.length === 0) return undefined;
  const Subject = serviceSubject(service);
  const running = facts.view.recordsOfService(service.id).filter(acceptsTraffic).length;
  const isStarting = faults.every(
    ({ task, mayBeStarting }) => mayBeStarting && facts.now - task.runningSince < START_MS,
  );
  const severity = faults.length === running ? "critical" : "warning";
  return {
    ID: `service/${service.id}`,
    Kind: "not-listening",
    Severity: isStarting ? "pending" : severity,
    Subject,
    Summary: `${Subject.Name}: ${running - faults.length} of ${plural(running, "running task")} serving`,
    since: minOf(faults.map(({ task }) => task.updatedAt)),
    alertDelay: ALERT_DELAY_MS,
    causes: () => causeLines(whyService(facts, service), ({ code }) => code === "not-listening"),
  };
}

/** A failed update is a problem until the service is updated again, and a stuck one until it goes on. `own`: that of its replicas. */
function updateFinding(
  facts: Facts,
  service: Service,
  { state }: Verdict,
  own: Finding | undefined,
): Finding | undefined {
  const status = service.updateStatus;
  if (!status) return undefined;
  const isPaused = state === "paused";
  if (!isPaused && !status.failure && !isUpdating(service)) return undefined;
  const Subject = serviceSubject(service);
  const isFailed = isPaused || Boolean(status.failure);
  // a deployment makes room for tasks on probation, or fails by itself
  const isStuck =
    state === "stuck" &&
    (own?.Severity ?? "pending") === "pending" &&
    !updatePlanOf(facts.view, service).isSupervised;
  const what = status.state.startsWith("rollback") && (isPaused || !isFailed) ? "rollback" : "update";
  const failure = isPaused ? "has failed and is paused" : "has failed and was rolled back";
  const progress = isStuck ? "is stuck" : "is in progress";
  return {
    ID: `update/${service.id}`,
    Kind: "update-failed",
    Severity: isFailed || isStuck ? "warning" : "pending",
    Subject,
    Summary: `the ${what} of ${Subject.Name} ${isFailed ? failure : progress}`,
    since: status.startedAt,
    alertDelay: isFailed ? 0 : ALERT_DELAY_MS,
    causes: () =>
      isFailed || isStuck
        ? causeLines(whyService(facts, service), (cause) => isUpdateCause(cause) === isFailed)
        : [],
  };
}
