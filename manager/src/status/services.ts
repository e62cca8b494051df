import { type Millis, minOf, type WhyCause } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import type { ServiceState } from "@creel/shared/api/overview";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { causeLines, type Finding, serviceSubject } from "../causes/finding.ts";
import { endText, taskName } from "../causes/format.ts";
import { type Replicas, replicasOf, START_MS } from "../causes/replicas.ts";
import { isJob, isUpdating, type StoreView, stackOf, type TaskRecord } from "../store/mod.ts";
import { whyService } from "../why/service.ts";
import { jobFinding, jobState } from "./jobs.ts";
import { nodeDownId } from "./nodes.ts";

/** A replica that is back within this time is worth no alert. */
const PATIENCE_MS = 30_000;

/** A service's replicas, its problems, and both in a word. */
export interface ServiceHealth {
  service: Service;
  replicas: Replicas;
  findings: Finding[];
  state: ServiceState;
}

/** `isOnHold`: its tasks may be stopped on purpose. */
export function serviceHealth(
  view: StoreView,
  service: Service,
  now: Millis,
  isOnHold: boolean,
): ServiceHealth {
  const replicas = replicasOf(view, service, now);
  const own = (isJob(service) ? jobFinding : replicaFinding)(view, service, replicas, now);
  if (isOnHold && own?.Kind === "replicas-missing") own.Severity = "pending";
  const findings = [own, updateFinding(view, service, now)].filter((each) => each !== undefined);
  const stack = stackOf(service);
  if (stack !== undefined) for (const finding of findings) finding.silencedWith = [stack];
  return {
    service,
    replicas,
    findings,
    state: (isJob(service) ? jobState : stateOf)(service, replicas, own),
  };
}

function stateOf(service: Service, { running }: Replicas, own?: Finding): ServiceState {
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
    // between the end of a task and its replacement, `why` has nothing to say
    const [failure] = failures as [TaskRecord];
    const causes = () => {
      const lines = common.causes();
      return lines.length > 0 ? lines : [`${taskName(view, failure)}: ${endText(view, failure)}`];
    };
    return { ...common, causes, Kind: "crash-loop", Severity, Summary, since, patience: 0 };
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
