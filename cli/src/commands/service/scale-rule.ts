// The flags of `creel service scale` that write a service's scaling rule into its labels.

import type { ServiceSpec } from "@creel/shared/api/services";
import { exactDuration } from "@creel/shared/duration";
import { invalid } from "@creel/shared/errors";
import { SCALE_LABEL } from "@creel/shared/labels";
import { DEFAULT_REQUESTS, RULE_LABELS, type ScalingRule } from "@creel/shared/policy";
import type { Command } from "commander";

/** The flag value that clears a setting. */
const NONE = "none";

/** Each flag's argument placeholder and help text, keyed by label suffix. */
const FLAGS = {
  min: ["<number>", "minimum replicas for autoscaling; 0 enables scale to zero (default: 1)"],
  max: ["<number>", "maximum replicas for autoscaling"],
  requests: [
    "<number>",
    `target concurrent requests per replica (default if no other target is set: ${DEFAULT_REQUESTS})`,
  ],
  cpu: [
    "<percent>",
    "target CPU usage per replica, such as 70%, relative to its limit, its reservation or one core",
  ],
  metric: ["<:port/path>", "HTTP endpoint where tasks report a custom metric, such as queue length"],
  "metric.target": ["<number>", "target metric value per replica"],
  "metric.name": ["<name>", "metric name, if the response is in Prometheus format"],
  "metric.combine": [
    "<max|sum>",
    "how to aggregate the metric; use sum if each task reports its own share (default: max)",
  ],
  idle: ["<duration>", "with --min 0: scale to zero after this long without requests (default: 15m)"],
  "down-after": ["<duration>", "how long the load must stay low before scaling down (default: 5m)"],
} as const;

/** The flags as commander names them. `rule` is false with `--no-rule`. */
export type RuleOptions = { rule?: boolean } & Record<string, unknown>;

type Labels = Record<string, string>;

export function ruleOptions(command: Command): Command {
  for (const [key, [value, help]] of Object.entries(FLAGS))
    command.option(`--${key.replace(".", "-")} ${value}`, help);
  return command.option("--no-rule", `disable autoscaling; to clear a single setting, set it to ${NONE}`);
}

/** The label changes that the flags request. An undefined value removes the label. */
export function ruleChanges(o: RuleOptions): Map<string, string | undefined> {
  const changes = new Map<string, string | undefined>();
  for (const key of Object.keys(FLAGS)) {
    const value = o[key.replace(/[.-](\w)/, (_, letter: string) => letter.toUpperCase())];
    if (typeof value === "string") changes.set(SCALE_LABEL + key, value === NONE ? undefined : value);
  }
  if (o.rule === false && changes.size > 0)
    throw invalid("--no-rule cannot be combined with autoscaling options");
  const remove = (isObsolete: (label: string) => boolean): void => {
    for (const label of RULE_LABELS)
      if (isObsolete(label) && !changes.has(label)) changes.set(label, undefined);
  };
  if (o.rule === false) remove(() => true);
  if (o.metric === NONE) remove((label) => label.startsWith(`${SCALE_LABEL}metric.`));
  if (o.min !== undefined && Number(o.min) !== 0) remove((label) => label === `${SCALE_LABEL}idle`);
  return changes;
}

/** Sets labels on the service only. Container labels are at most removed, because changing them replaces the tasks. */
export function withRuleChanges(spec: ServiceSpec, changes: Map<string, string | undefined>): ServiceSpec {
  const result = structuredClone(spec);
  const labels: Labels = { ...result.Labels };
  for (const [label, value] of changes) {
    if (value !== undefined) labels[label] = value;
    else {
      delete labels[label];
      delete result.TaskTemplate.ContainerSpec.Labels?.[label];
    }
  }
  return { ...result, Labels: labels };
}

/** Describes a rule as a phrase that follows the service's name. */
export function ruleText(rule: ScalingRule | undefined): string {
  if (!rule) return "has no autoscaling rule";
  const { min, max, requests, cpu, metric, idleMs } = rule;
  const loads = [
    ...(requests === undefined ? [] : [`${requests} concurrent requests`]),
    ...(cpu === undefined ? [] : [`${Number((cpu * 100).toFixed(2))}% CPU usage`]),
    ...(metric === undefined ? [] : [`a metric value of ${metric.target} at :${metric.port}${metric.path}`]),
  ];
  return [
    `scales between ${min} and ${max} replicas`,
    ...(loads.length > 0 ? [`targeting ${loads.join(" or ")} per replica`] : []),
    ...(idleMs === undefined ? [] : [`and scales to zero after ${exactDuration(idleMs)} without a request`]),
  ].join(", ");
}
