// Autoscaling and scale to zero.
import { invalid } from "../errors/error.ts";
import { SCALE_LABELS } from "../labels/rows.ts";
import type { DataPolicy } from "./data.ts";
import type { LabelledRoute } from "./routes.ts";
import { type Settings, sectionOf } from "./settings.ts";
import { hasMacAddress, type PolicySpec } from "./spec.ts";

/** The requests in flight that a replica is meant to have, if the rule names no load. */
export const DEFAULT_REQUESTS = 10;
const DEFAULT_IDLE_MS = 15 * 60_000;
const DEFAULT_DOWN_AFTER_MS = 5 * 60_000;
const DEFAULT_WAIT_MS = 60_000;

/** The labels that make a rule. */
export const RULE_LABELS: readonly string[] = Object.keys(SCALE_LABELS).filter(
  (name) => sectionOf(name) === "scaling",
);

/** A number that a service's tasks report by HTTP. */
export interface Metric {
  port: number;
  path: string;
  /** Of a sample in Prometheus's text format. Undefined: the answer is the number alone. */
  name: string | undefined;
  /** How much of it one replica deals with. */
  target: number;
  /** `max`: each task reports the number of the whole service. `sum`: each reports its own. */
  combine: "max" | "sum";
}

/** How many replicas a service has, as its labels say. The load that needs most decides. */
export interface ScalingRule {
  min: number;
  max: number;
  /** The share of its processor time that a replica is meant to use: 0.7 for 70%. */
  cpu: number | undefined;
  /** The requests in flight that a replica is meant to have. */
  requests: number | undefined;
  metric: Metric | undefined;
  /** How long the load has to be lower before replicas are removed. */
  downAfterMs: number;
  /** The service sleeps after so long without a request. Set if, and only if, `min` is 0. */
  idleMs: number | undefined;
}

/** When a service scales to zero. */
export interface SleepPolicy {
  /** After so long without a request. Undefined for a service without a route. */
  idleMs: number | undefined;
  /** How long a request waits for it to wake. */
  waitMs: number;
  /** It sleeps only while these do. The names are as in the label. */
  dependents: string[];
}

/** The rule that the labels describe. Throws if they do not fit together. */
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

/** Returns the rule, or throws if it does not suit the service. */
export function applicableRule(
  rule: ScalingRule,
  spec: PolicySpec,
  routes: LabelledRoute[],
  data: DataPolicy,
): ScalingRule {
  const refusal = (why: string): Error => invalid(`service ${spec.name} ${why}`);
  if (spec.mode?.$case !== "replicated")
    throw refusal("cannot have a scaling rule: autoscaling needs the mode replicated");
  if (spec.task?.members)
    throw refusal("cannot have a scaling rule: its members depend on each other, so scale it manually");
  const isRouted = routes.some(({ redirect }) => redirect === "");
  if (rule.min === 0 && !isRouted)
    throw refusal("has no route, so no request could wake it: give it a route, or a minimum of 1");
  if (rule.requests !== undefined && !isRouted)
    throw refusal(
      "has no route, so its requests cannot be counted: give it a route, or scale it by --cpu or --metric (the labels creel.scale.cpu and creel.scale.metric)",
    );
  if (rule.cpu !== undefined && rule.cpu >= 1 && spec.task?.limits?.nanoCpus)
    throw refusal("cannot use more than its CPU limit: set creel.scale.cpu below 100%");
  const volume = data.volumes.find(({ readOnly }) => !readOnly);
  if (volume && rule.max > 1)
    throw refusal(
      `keeps the data of ${volume.target} in volume ${volume.source}, so it scales between 0 and 1 at most, not up to ${rule.max}. If the volume is only a cache, give the service the label creel.volumes=anywhere`,
    );
  if (rule.max > 1 && hasMacAddress(spec))
    throw refusal("has a MAC address, which only one task can have, so it scales between 0 and 1 at most");
  return rule;
}

/** Undefined for a service that never sleeps. Throws if it cannot. */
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

/** The fewest replicas of a service that is awake. */
export function floorOf({ min }: ScalingRule): number {
  return Math.max(min, 1);
}

/** The number nearest to `replicas` that the rule allows a service that is awake. */
export function withinRule(rule: ScalingRule, replicas: number): number {
  return Math.min(Math.max(replicas, floorOf(rule)), rule.max);
}

/** Whether there is a rule, and it goes by a load. */
export function namesLoad(rule: ScalingRule | undefined): boolean {
  return (rule?.requests ?? rule?.cpu ?? rule?.metric) !== undefined;
}

/** What a user is told who sets the number of replicas of a service with this rule. */
export function goesOnText(name: string, replicas: number, { min, max }: ScalingRule): string {
  return `${name} has a scaling rule, which continues from ${replicas} and keeps it between ${min} and ${max}: for a fixed number, use creel service scale ${name}=${replicas} --no-rule`;
}
