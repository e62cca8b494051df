import { type Millis, minOf, type WhyCause } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import type { ServiceState } from "@creel/shared/api/overview";
import type { Subject } from "@creel/shared/api/status";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isJob, isUpdating, type StoreView, stackOf } from "../store/mod.ts";
import { endText, taskName } from "../why/format.ts";
import { whyService } from "../why/service.ts";
import { causeLines, type Finding } from "./finding.ts";
import { nodeDownId } from "./nodes.ts";
import { type Replicas, replicasOf } from "./replicas.ts";

/** How long a first start may take, with its download and its health check, before it is a problem. */
const START_MS = 120_000;
/** A replica that is back within this time is worth no alert. */
const PATIENCE_MS = 30_000;

/** A service's replicas, its problems, and both in a word. */
export interface ServiceHealth {
  service: Service;
  replicas: Replicas;
  findings: Finding[];
  state: ServiceState;
}

export function serviceHealth(view: StoreView, service: Service, now: Millis): ServiceHealth {
  const replicas = replicasOf(view, service, now);
  const own = isJob(service)
    ? jobFinding(view, service, replicas, now)
    : replicaFinding(view, service, replicas, now);
  const findings = [own, updateFinding(view, service, now)].filter((each) => each !== undefined);
  const stack = stackOf(service);
  if (stack !== undefined) for (const finding of findings) finding.silencedWith = [stack];
  return { service, replicas, findings, state: stateOf(service, replicas, own) };
}

export function serviceSubject({ id, spec }: Service): Subject {
  return { Kind: "service", ID: id, Name: spec?.name ?? id };
}

function stateOf(service: Service, { desired, running, completed }: Replicas, own?: Finding): ServiceState {
  if (isJob(service)) {
    if (own && own.Severity !== "pending") return "failed";
    if (desired === 0) return "stopped";
    return completed >= desired ? "completed" : "running";
  }
  if (own && own.Severity !== "pending") return running === 0 ? "down" : "degraded";
  if (isUpdating(service)) return "updating";
  if (own) return "starting";
  return running === 0 ? "stopped" : "running";
}

const isUpdateCause = ({ code }: WhyCause) => code === "update" || code === "update-paused";

/** Missing replicas and a crash loop are one problem, so that one turning into the other is no new alert. */
function replicaFinding(
  view: StoreView,
  service: Service,
  { desired, running, missing, failures }: Replicas,
  now: Millis,
): Finding | undefined {
  const Subject = serviceSubject(service);
  const count = `${running} of ${plural(desired, "task")} ${desired === 1 ? "runs" : "run"}`;
  const common = {
    ID: `service/${service.id}`,
    Subject,
    causes: () => causeLines(whyService(view, service, now), (cause) => !isUpdateCause(cause)),
  };
  const Severity = running === 0 ? "critical" : "warning";
  if (failures.length > 0) {
    const Summary = `${Subject.Name} is in a crash loop: ${count}`;
    const since = minOf(failures.map(({ updatedAt }) => updatedAt));
    return { ...common, Kind: "crash-loop", Severity, Summary, since, patience: 0 };
  }
  if (missing.length === 0) return undefined;
  const failed = missing.filter(({ isStarting, since }) => !isStarting || now - since >= START_MS);
  const followsNode = failed.length > 0 && failed.every(({ lostNodeId }) => lostNodeId !== "");
  return {
    ...common,
    Kind: "replicas-missing",
    Severity: failed.length === 0 ? "pending" : Severity,
    Summary: `${Subject.Name}: ${count}`,
    since: minOf(missing.map(({ since }) => since)),
    patience: PATIENCE_MS,
    ...(followsNode && { CausedBy: nodeDownId(failed[0]!.lostNodeId) }),
  };
}

/** A failure lasts until a run succeeds: meanwhile the next run is pending. */
function jobFinding(
  view: StoreView,
  service: Service,
  { desired, completed, failures, missing }: Replicas,
  now: Millis,
): Finding | undefined {
  // the user of a one-off task sees how it ends
  if (completed >= desired || service.spec?.labels["creel.run"] !== undefined) return undefined;
  const Subject = serviceSubject(service);
  const common = { ID: `service/${service.id}`, Kind: "job-failed", Subject, patience: 0 } as const;
  const causes = () => causeLines(whyService(view, service, now));
  const [failure] = failures;
  if (failure) {
    const ended = () => [`${taskName(view, failure)}: ${endText(view, failure)}`];
    const Summary = `job ${Subject.Name} has failed`;
    return { ...common, Severity: "warning", Summary, since: failure.updatedAt, causes: ended };
  }
  const since = minOf(missing.map((each) => each.since));
  if (now - since >= START_MS)
    return { ...common, Severity: "warning", Summary: `job ${Subject.Name} does not start`, since, causes };
  const Summary = `job ${Subject.Name}: ${completed} of ${plural(desired, "task")} completed`;
  const startedAt = service.jobStatus?.lastExecution ?? now;
  return { ...common, Severity: "pending", Summary, since: startedAt, causes: () => [] };
}

/** A failed update is a problem until the service is updated again. */
function updateFinding(view: StoreView, service: Service, now: Millis): Finding | undefined {
  const status = service.updateStatus;
  if (!status) return undefined;
  const isPaused = status.state.endsWith("paused");
  if (!isPaused && !status.failure && !isUpdating(service)) return undefined;
  const Subject = serviceSubject(service);
  const hasFailed = isPaused || Boolean(status.failure);
  const what = status.state.startsWith("rollback") && (isPaused || !hasFailed) ? "rollback" : "update";
  const failure = isPaused ? "has failed and is paused" : "has failed and was rolled back";
  return {
    ID: `update/${service.id}`,
    Kind: "update-failed",
    Severity: hasFailed ? "warning" : "pending",
    Subject,
    Summary: `the ${what} of ${Subject.Name} ${hasFailed ? failure : "is in progress"}`,
    since: status.startedAt,
    patience: 0,
    causes: () => (hasFailed ? causeLines(whyService(view, service, now), isUpdateCause) : []),
  };
}
