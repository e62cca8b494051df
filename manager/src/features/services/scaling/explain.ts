// Autoscaling causes and problems for `creel why` and `creel status`.
import type { WhyCause } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasLoadTarget, minAwakeReplicas } from "@creel/shared/policy";
import { newCause } from "../../../diagnostics/causes/format.ts";
import {
  type DetectedProblem,
  type DiagnosticContext,
  serviceSubject,
} from "../../../diagnostics/causes/problem.ts";
import { loadText, rounded, scaleCauseText } from "../../../diagnostics/causes/scaling.ts";
import { isAsleep, servingTasks } from "../../../state/feature-state/mod.ts";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";
import { targetCores } from "./load/readings.ts";
import { type AutoscaledService, scaledOf, scaledServices } from "./replicas.ts";
import { hasFailedSpec, isChanging, unplacedReplicas } from "./spare-replicas.ts";

const CHANGES_SHOWN = 5;

/** Lists the scaling problems, the latest scaling events and the rule. */
export function scalingCauses(view: StoreView, service: Service): WhyCause[] {
  const scaled = scaledOf(service);
  if (!scaled) return [];
  const changes = (service.scaling?.changes ?? []).slice(-CHANGES_SHOWN).map((change) => {
    const text = `scaled from ${change.from} to ${change.to}: ${scaleCauseText(change)}`;
    return newCause("scaled", change.at, text);
  });
  const rule = ruleText(view, scaled);
  return [
    ...problemsOf(view, scaled).map(({ kind, since, summary, detail }) =>
      newCause(kind, since, `${summary}: ${detail}`),
    ),
    ...changes,
    ...(rule === undefined ? [] : [newCause("scaling-rule", 0, rule)]),
  ];
}

/**
 * Reports services that stay at their maximum or lack metrics. Unschedulable replicas are reported as missing replicas instead.
 */
export function scalingProblems({ view }: DiagnosticContext): DetectedProblem[] {
  return scaledServices(view).flatMap((scaled) =>
    problemsOf(view, scaled).map(({ kind, since, summary, detail }): DetectedProblem => {
      const [Subject, stack] = [serviceSubject(scaled.service), stackOf(scaled.service)];
      return {
        ID: `${kind}/${Subject.ID}`,
        Kind: kind,
        Severity: "warning",
        Subject,
        Summary: `${Subject.Name} ${summary}`,
        since,
        alertDelay: 0,
        silencedWith: stack === undefined ? [] : [stack],
        causes: () => [detail],
      };
    }),
  );
}

interface ScalingProblem {
  kind: "at-maximum" | "load-unknown";
  since: number;
  summary: string;
  detail: string;
}

function problemsOf(view: StoreView, { service, rule, replicas }: AutoscaledService): ScalingProblem[] {
  const { shortage, missingLoad } = service.scaling ?? {};
  // Nothing is measured without a ready task, so the stored conditions are stale.
  if ((!shortage && !missingLoad) || isAsleep(view, service) || servingTasks(view, service).length === 0)
    return [];
  const problems: ScalingProblem[] = [];
  if (shortage && replicas === rule.max)
    problems.push({
      kind: "at-maximum",
      since: shortage.since,
      summary: `stays at its maximum of ${plural(rule.max, "replica")}`,
      detail: `${shortage.loads.map(loadText).join("; ")}; allow more with creel service scale ${service.spec.name} --max N`,
    });
  if (missingLoad)
    problems.push({
      kind: "load-unknown",
      since: missingLoad.since,
      summary: "cannot autoscale, because metrics are missing",
      detail: missingLoad.reason,
    });
  return problems;
}

/** Undefined for a rule that only lets the service sleep. */
function ruleText(view: StoreView, { service, rule, replicas }: AutoscaledService): string | undefined {
  const { name } = service.spec;
  if (replicas === 0)
    return `it was stopped: its scaling rule applies again after creel service scale ${name}=${minAwakeReplicas(rule)}`;
  if (!hasLoadTarget(rule)) return undefined;
  const targets = [
    ...(rule.requests === undefined ? [] : [`${rule.requests} requests in flight`]),
    ...(rule.cpu === undefined ? [] : [`${rounded(targetCores(view, service, rule))} cores`]),
    ...(rule.metric === undefined ? [] : [`${rule.metric.target} of its custom metric`]),
  ];
  const text = `it autoscales between ${rule.min} and ${rule.max} replicas, one for each ${targets.join(" or ")}`;
  if (isChanging(view, service)) return `${text}; suspended during its update`;
  if (hasFailedSpec(service)) return `${text}; it does not scale up while its update is paused`;
  return unplacedReplicas(view, service) > 0
    ? `${text}; it does not scale up while replicas are waiting for capacity`
    : text;
}
