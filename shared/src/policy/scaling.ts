// Autoscaling and scale to zero.
import { invalid } from "../errors/error.ts";
import { SCALE_LABELS } from "../labels/rows.ts";
import type { DataPolicy } from "./data.ts";
import type { LabelledRoute } from "./routes.ts";
import { type Settings, sectionOf } from "./settings.ts";
import { hasMacAddress, type PolicySpec } from "./spec.ts";

/** The target number of concurrent requests per replica, if the rule sets no target. */
export const DEFAULT_REQUESTS = 10;
const DEFAULT_IDLE_MS = 15 * 60_000;
const DEFAULT_DOWN_AFTER_MS = 5 * 60_000;
const DEFAULT_WAIT_MS = 60_000;

/** The labels that make a rule. */
export const RULE_LABELS: readonly string[] = Object.keys(SCALE_LABELS).filter(
  (name) => sectionOf(name) === "scaling",
);

/** A custom metric that a service's tasks expose over HTTP. */
export interface Metric {
  port: number;
  path: string;
  /** The metric name in Prometheus text format. Undefined if the response is a plain number. */
  name: string | undefined;
  /** The target value per replica. */
  target: number;
  /** `max`: each task reports the number of the whole service. `sum`: each reports its own. */
  combine: "max" | "sum";
}

/** An autoscaling rule. With several targets, the one that requires the most replicas wins. */
export interface ScalingRule {
  min: number;
  max: number;
  /** The target CPU usage per replica: 0.7 for 70%. */
  cpu: number | undefined;
  /** The target number of concurrent requests per replica. */
  requests: number | undefined;
  metric: Metric | undefined;
  /** How long the load has to be lower before replicas are removed. */
  downAfterMs: number;
  /** The idle timeout before scaling to zero. Set if and only if `min` is 0. */
  idleMs: number | undefined;
}

/** When a service scales to zero. */
export interface SleepPolicy {
  /** The idle timeout. Undefined for a service without a route. */
  idleMs: number | undefined;
  /** How long a request waits for the service to wake. */
  waitMs: number;
  /** The service sleeps only while these services do. Names are as written in the label. */
  dependents: string[];
}

/** The rule that the labels describe. Throws if they are inconsistent. */
export function resolveRule(settings: Settings): ScalingRule {
  const min = settings.get("creel.scale.min") ?? 1;
  const cpu = settings.get("creel.scale.cpu");
  const requests = settings.get("creel.scale.requests");
  const metric = metricOf(settings);
  const hasLoad = (cpu ?? requests ?? metric) !== undefined;
  const max = settings.get("creel.scale.max") ?? (min === 0 && !hasLoad ? 1 : undefined);
  if (min > 0 && settings.has("creel.scale.idle"))
    throw invalid(`creel.scale.idle needs a minimum of 0: with ${min}, the service never sleeps`);
  if (max === undefined) throw invalid("creel.scale.max is missing: set the maximum number of replicas");
  if (min > max) throw invalid(`creel.scale.min is ${min}, which is above the maximum of ${max}`);
  return {
    min,
    max,
    cpu,
    requests: !hasLoad && max > Math.max(min, 1) ? DEFAULT_REQUESTS : requests,
    metric,
    downAfterMs: settings.get("creel.scale.down-after") ?? DEFAULT_DOWN_AFTER_MS,
    idleMs: min === 0 ? (settings.get("creel.scale.idle") ?? DEFAULT_IDLE_MS) : undefined,
  };
}

function metricOf(settings: Settings): Metric | undefined {
  const source = settings.get("creel.scale.metric");
  if (!source) {
    const stray = Object.keys(settings.labelsOf("scaling")).find((name) =>
      name.startsWith("creel.scale.metric."),
    );
    if (stray)
      throw invalid(`${stray} needs creel.scale.metric, the port and path where the tasks report the metric`);
    return undefined;
  }
  const target = settings.get("creel.scale.metric.target");
  if (target === undefined)
    throw invalid("creel.scale.metric.target is missing: set the target value per replica");
  const combine = settings.get("creel.scale.metric.combine") ?? "max";
  return { ...source, name: settings.get("creel.scale.metric.name"), target, combine };
}

/** Returns the rule, or throws if it cannot apply to the service. */
export function applicableRule(
  rule: ScalingRule,
  spec: PolicySpec,
  routes: LabelledRoute[],
  data: DataPolicy,
): ScalingRule {
  const rejection = (why: string): Error => invalid(`service ${spec.name} ${why}`);
  if (spec.mode?.$case !== "replicated")
    throw rejection("cannot have a scaling rule: autoscaling needs the mode replicated");
  if (spec.task?.members)
    throw rejection("cannot have a scaling rule: its members depend on each other, so scale it manually");
  const isRouted = routes.some(({ redirect }) => redirect === "");
  if (rule.min === 0 && !isRouted)
    throw rejection("has no route, so no request could wake it: give it a route, or a minimum of 1");
  if (rule.requests !== undefined && !isRouted)
    throw rejection(
      "has no route, so its requests cannot be counted: give it a route, or scale it by --cpu or --metric (the labels creel.scale.cpu and creel.scale.metric)",
    );
  if (rule.cpu !== undefined && rule.cpu >= 1 && spec.task?.limits?.nanoCpus)
    throw rejection("cannot use more than its CPU limit: set creel.scale.cpu below 100%");
  const volume = data.volumes.find(({ readOnly }) => !readOnly);
  if (volume && rule.max > 1)
    throw rejection(
      `keeps the data of ${volume.target} in volume ${volume.source}, so it scales between 0 and 1 at most, not up to ${rule.max}. If the volume is only a cache, give the service the label creel.volumes=anywhere`,
    );
  if (rule.max > 1 && hasMacAddress(spec))
    throw rejection("has a MAC address, which only one task can have, so it scales between 0 and 1 at most");
  return rule;
}

/** Undefined for a service that never sleeps. Throws if `creel.scale.with` cannot apply to the service. */
export function resolveSleep(
  settings: Settings,
  spec: PolicySpec,
  routes: LabelledRoute[],
  rule: ScalingRule | undefined,
): SleepPolicy | undefined {
  const sleep: SleepPolicy = {
    idleMs: rule?.idleMs,
    waitMs: settings.get("creel.scale.wait") ?? DEFAULT_WAIT_MS,
    dependents: settings.get("creel.scale.with") ?? [],
  };
  if (sleep.idleMs !== undefined) return sleep;
  if (sleep.dependents.length === 0) {
    settings.unused("creel.scale.wait", "never sleeps");
    return undefined;
  }
  if (spec.mode?.$case !== "replicated")
    throw invalid(
      `service ${spec.name} cannot have creel.scale.with: only one with the mode replicated can sleep`,
    );
  if (routes.length > 0)
    throw invalid(
      `service ${spec.name} has a route, so besides creel.scale.with it needs creel.scale.min=0: its own requests keep it awake too`,
    );
  return sleep;
}

/** The minimum number of replicas while the service is awake. */
export function minAwakeReplicas({ min }: ScalingRule): number {
  return Math.max(min, 1);
}

/** Clamps `replicas` to the rule's range for a service that is awake. */
export function clampToRule(rule: ScalingRule, replicas: number): number {
  return Math.min(Math.max(replicas, minAwakeReplicas(rule)), rule.max);
}

/** Whether there is a rule with a request, CPU or custom metric target. */
export function hasLoadTarget(rule: ScalingRule | undefined): boolean {
  return (rule?.requests ?? rule?.cpu ?? rule?.metric) !== undefined;
}

/** The warning for a user who manually scales an autoscaled service. */
export function manualScaleWarning(name: string, replicas: number, { min, max }: ScalingRule): string {
  return `${name} has a scaling rule, which continues from ${replicas} and keeps it between ${min} and ${max}: for a fixed number, use creel service scale ${name}=${replicas} --no-rule`;
}
