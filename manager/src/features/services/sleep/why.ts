import { maxOf, type WhyCause } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isStablyAsleep, SLEEPS } from "@creel/shared/kinds/sleep";
import { newCause } from "../../../diagnostics/causes/format.ts";
import {
  type DetectedProblem,
  type DiagnosticContext,
  serviceSubject,
} from "../../../diagnostics/causes/problem.ts";
import { nodeDownId } from "../../../diagnostics/status/nodes.ts";
import { ALERT_DELAY_MS, type HealthAssessment } from "../../../diagnostics/status/services.ts";
import { strandedSleepers } from "../../../orchestration/scheduler/mod.ts";
import { isDown, isReady, type StoreView } from "../../../state/store/mod.ts";
import { sleepingDependencies } from "./phases.ts";
import { sleepersOf, sleeplessText } from "./sleepers.ts";

/** Why a service sleeps, wakes, has failed to, or never sleeps. */
export function sleepCauses(view: StoreView, service: Service): WhyCause[] {
  const sleep = view.of(SLEEPS).get(service.id);
  const sleeper = sleepersOf(view).get(service.id);
  if (!sleep || !sleeper) {
    const text = sleeplessText(view, service);
    return text === undefined ? [] : [newCause("sleep", 0, text)];
  }
  const { phase, since, reason, failure } = sleep;
  if (phase === "due" || phase === "starting") {
    const names = sleepingDependencies(view, sleeper).map(({ id }) => view.service(id)?.spec.name);
    const waits = phase === "due" && names.length > 0 ? `; it waits for ${names.join(" and ")}` : "";
    return [newCause("sleep", since, `it is waking, because ${reason}${waits}`)];
  }
  const stranded = strandedSleepers(view).get(service.id);
  if (!failure)
    return [
      ...(stranded ? [newCause("no-place", 0, `it cannot wake: ${stranded.reason}`)] : []),
      newCause("sleep", since, `it is asleep (scaled to zero), because ${reason}`),
    ];
  const times = failure.attempts > 1 ? ` ${failure.attempts} times in a row` : "";
  const next = `${phase === "failed" ? "after a delay, " : ""}Creel retries when the service is needed`;
  const until = phase === "failed" ? failure.retryAt : 0;
  return [
    newCause("wake-failed", since, `it has failed to wake${times}: ${failure.text}; ${next}`, { until }),
  ];
}

/** Reports a sleeping service as down if it could not wake, before a request discovers that. */
export function assessSleeper({ view }: DiagnosticContext, service: Service): HealthAssessment | undefined {
  const stranded = isStablyAsleep(view, service) && strandedSleepers(view).get(service.id);
  if (!stranded) return undefined;
  const Subject = serviceSubject(service);
  const nodes = stranded.nodeIds.flatMap((id) => view.node(id) ?? []);
  const lost = nodes.find((node) => !isReady(node));
  // after an outage of the managers, nodes take a moment to connect
  const isPending = (nodes.length > 0 ? nodes : view.nodes()).some((node) => !isReady(node) && !isDown(node));
  const problem: DetectedProblem = {
    ID: `service/${service.id}`,
    Kind: "replicas-missing",
    Severity: isPending ? "pending" : "critical",
    Subject,
    Summary: `${Subject.Name} is asleep, and cannot wake`,
    since: maxOf(
      nodes.map((node) => (isReady(node) ? node.meta?.updatedAt : node.status?.since) ?? 0),
      view.of(SLEEPS).get(service.id)?.since ?? 0,
    ),
    alertDelay: ALERT_DELAY_MS,
    causes: () => [stranded.reason],
    ...(lost && { CausedBy: nodeDownId(lost.id) }),
  };
  return { problem, state: () => (problem.Severity === "pending" ? "asleep" : "down") };
}
