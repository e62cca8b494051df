// Progress notes shown for a service during and after its rollout.

import type { Millis } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Rollout } from "@creel/shared/gen/cluster/v1/probation.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { policyOf } from "@creel/shared/policy";
import { portWarning } from "../../../../diagnostics/causes/ports.ts";
import { isRecycled } from "../../../../orchestration/loops/restart-policy.ts";
import { fitsSpec } from "../../../../orchestration/scheduler/mod.ts";
import {
  hasLeft,
  isDown,
  isDrained,
  isPaused,
  isPerNode,
  type StoreView,
} from "../../../../state/store/mod.ts";
import { CHECK_HINT } from "../probes/page-comparison.ts";
import { hasNoReplicas } from "./begin.ts";
import { canaryNote } from "./canary.ts";
import { keepsRunning } from "./conditions.ts";
import { probeFailureCause } from "./failures.ts";
import type { Transition } from "./machine.ts";
import type { Observation } from "./observation.ts";
import { siteWatchOf } from "./sites.ts";

/** Empty if the service's verdict says enough. */
export function noteOf(observed: Observation, next: Transition, duration: Millis): string {
  const { round, rollout, phase } = observed;
  if (next.state === "done" && keepsRunning(observed))
    return "it is still running and will not be restarted when it exits: if it is a server, change its restart policy";
  if (observed.step.failsAsBefore)
    return "not rolled back, because it was already failing this way before the deployment";
  if (!rollout || next.state === "failed") return "";
  if (next.state === "done") return unprovenNote(observed, rollout);
  if (next.wait === "WaitingForNode") return "waiting for its node to come back";
  if (next.state === "canary") return canaryNote(observed);
  if (next.state === "probation" && phase === "probation") return probationNote(observed, rollout, duration);
  return rollout.waiting ? probeFailureCause(round.view, rollout.waiting).text : "";
}

function probationNote(
  { round, verdict, ready, deferred, isCanary }: Observation,
  rollout: Rollout,
  duration: Millis,
): string {
  if (verdict.progress.wanted === 0) return "";
  const { steps, probationUntil } = round.deployment;
  const old = rollout.plan.traffic === "new" ? " with the old one on standby" : " beside the old one";
  const awaited = steps.find(
    ({ changes, state, servingSince, awaitsPromotion }) =>
      changes && !awaitsPromotion && state !== "done" && servingSince === 0,
  );
  return [
    `the new version ${rollout.hasChecks && !isCanary ? "is serving" : "is running"}${ready.old.length > 0 ? old : ""}, on probation for ${duration / 1000}s`,
    deferred.length > 0 && `no capacity for ${plural(deferred.length, "task")} until then`,
    probationUntil === 0 && awaited && `waiting for ${awaited.service}`,
    siteWatchOf(round)?.error?.text,
  ]
    .filter(Boolean)
    .join("; ");
}

/** Names the nodes on which a global service gets its new version only later. */
function untestedNodesNote(view: StoreView, service: Service): string | undefined {
  if (!isPerNode(service)) return undefined;
  const names = view
    .nodes()
    .filter((node) => isDown(node) || isPaused(node))
    .filter((node) => !hasLeft(node) && !isDrained(node) && fitsSpec(service.spec.task, node))
    .map((node) => `${hostnameOf(node)} (${isDown(node) ? "down" : "paused"})`);
  return names.length > 0 ? `the new version is untested on ${names.sort().join(", ")}` : undefined;
}

/** Lists the things that a passed probation could not verify, or returns "". */
function unprovenNote({ round: { view }, service, verdict }: Observation, rollout: Rollout): string {
  const { passed, visits, wasAsked, silentNodes, shared } = rollout;
  const untested = untestedNodesNote(view, service);
  if (verdict.progress.wanted === 0 && (!passed || hasNoReplicas(service.spec)))
    return untested ?? "the new version is untested because it has no replicas";
  const names = silentNodes.flatMap((id) => view.node(id) ?? []).map(hostnameOf);
  const hasRoute = policyOf(service.spec).checks.some(({ isRoute }) => isRoute);
  const unserved = portWarning(view, service);
  return [
    untested,
    unserved && `WARNING: ${unserved}`,
    verdict.progress.tasks.some((task) => isRecycled(service, task)) &&
      "a new task has exited and was restarted, which is normal only for a queue worker",
    wasAsked &&
      visits === 0 &&
      `checked only by Creel's probes, because ${hasRoute ? "it had no traffic during probation" : "traffic on published ports is not monitored"}`,
    shared &&
      `WARNING: ${probeFailureCause(view, shared).text}, like the previous version (earlier releases: creel stack history)${CHECK_HINT}`,
    names.length > 0 &&
      `its tasks on ${names.join(", ")} could not be probed, so their responses were not compared`,
  ]
    .filter(Boolean)
    .join("; ");
}
