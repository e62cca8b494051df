// Which services may sleep, and which of them depend on which.

import { invalid, isCreelError, messageOf } from "@creel/shared";
import { connectedOldNodes } from "@creel/shared/features";
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { nameCandidates, validRoutesOf } from "@creel/shared/route-labels";
import { scaleLabels } from "@creel/shared/scale-labels";
import { sleepOptionsOf, WAIT_LABEL, WITH_LABEL } from "@creel/shared/sleep-labels";
import { ruleInForce } from "../scaling-rule.ts";
import { isPreview, type StoreView, stackOf } from "../store/mod.ts";

/** When a service sleeps, as its labels say. */
interface Policy {
  /** After so long without a request. Undefined for a service without a route. */
  idleMs: number | undefined;
  waitMs: number;
  /** Only while these sleep. */
  dependents: string[];
}

/** A service that may sleep. */
export interface Sleeper extends Omit<Policy, "dependents"> {
  service: Service;
  /** The sleepers that wake after it, and fall asleep before it. */
  dependents: Sleeper[];
  dependencies: Sleeper[];
  /** For a site of a preview: the other sleepers of that preview, which sleeps and wakes as a whole. */
  companions: Sleeper[];
}

/** Whether it has a route, and so its own requests keep it awake. */
export function isSite({ idleMs }: Sleeper): boolean {
  return idleMs !== undefined;
}

/** Undefined for a service that is never to sleep. Throws if the labels are wrong. */
function checkedPolicyOf(spec: ServiceSpec): Policy | undefined {
  const { dependents, waitMs } = sleepOptionsOf(spec);
  const idleMs = ruleInForce(spec)?.idleMs;
  if (idleMs !== undefined) return { idleMs, waitMs, dependents };
  if (dependents.length === 0) return undefined;
  if (spec.mode?.$case !== "replicated")
    throw invalid(
      `service ${spec.name} cannot have ${WITH_LABEL}: only one with the mode replicated can sleep`,
    );
  if (validRoutesOf(spec).length > 0)
    throw invalid(
      `service ${spec.name} has a route, so besides ${WITH_LABEL} it needs creel.scale.min=0: its own requests keep it awake too`,
    );
  return { idleMs, waitMs, dependents };
}

const policies = new WeakMap<ServiceSpec, Policy | undefined>();

function policyOf(spec: ServiceSpec): Policy | undefined {
  return policies.getOrInsertComputed(spec, () => {
    try {
      return checkedPolicyOf(spec);
    } catch {
      // a release without sleep has accepted them; `checkSleep` tells the user
      return undefined;
    }
  });
}

/** The service that a name in the label means. It is of the same stack, so that nobody starts another's. */
function dependentOf(view: StoreView, spec: ServiceSpec, name: string): Service | undefined {
  return nameCandidates(spec, name)
    .map((each) => view.serviceByName(each))
    .find((other) => other && stackOf(other) === stackOf({ spec }));
}

const sleepersByView = new WeakMap<StoreView, Map<string, Sleeper>>();

/**
 * By their ids. Left out are services that a user has scaled to 0, and those that are needed by one that never sleeps or does not
 * exist. There are none while a node's proxy could not ask for a wake.
 */
export function sleepersOf(view: StoreView): Map<string, Sleeper> {
  return sleepersByView.getOrInsertComputed(view, () => collect(view));
}

function collect(view: StoreView): Map<string, Sleeper> {
  const sleepers = new Map<string, Sleeper>();
  const visited = new Set<string>();
  // a service in a circle meets itself, visited and not yet a sleeper
  const visit = (service: Service | undefined): Sleeper | undefined => {
    const policy = service && policyOf(service.spec);
    if (!service || !policy || visited.has(service.id)) return service && sleepers.get(service.id);
    visited.add(service.id);
    const { spec } = service;
    if (spec.mode?.$case !== "replicated" || spec.mode.value.replicas === 0) return undefined;
    const dependents = policy.dependents.map((name) => visit(dependentOf(view, spec, name)));
    if (!dependents.every((each) => each !== undefined)) return undefined;
    const sleeper: Sleeper = { ...policy, service, dependents, dependencies: [], companions: [] };
    for (const dependent of dependents) dependent.dependencies.push(sleeper);
    sleepers.set(service.id, sleeper);
    return sleeper;
  };
  for (const service of view.services()) visit(service);
  for (const [stack, all] of Map.groupBy(sleepers.values(), ({ service }) => stackOf(service))) {
    if (!isPreview(view, stack)) continue;
    for (const site of all.filter(isSite)) site.companions = all.filter((other) => other !== site);
  }
  // the proxy of a node that is too old cannot wake a site
  return sleepers.size > 0 && connectedOldNodes(view.nodes()).length > 0 ? new Map() : sleepers;
}

/** Why a service that is meant to sleep with others never does; undefined if it may, or is not meant to. */
export function sleeplessText(view: StoreView, { id, spec }: Service): string | undefined {
  const sleepers = sleepersOf(view);
  const names = sleepers.has(id) ? [] : (policyOf(spec)?.dependents ?? []);
  const name = names.find((each) => !sleepers.has(dependentOf(view, spec, each)?.id ?? ""));
  if (name === undefined) return undefined;
  const what = dependentOf(view, spec, name) ? "does not sleep" : "is not a service of its stack";
  return `it stays awake: its label ${WITH_LABEL} names ${name}, which ${what}`;
}

/** Refuses wrong labels. A service keeps those that an earlier release has accepted, with a warning. */
export function checkSleep(spec: ServiceSpec, existing: Service | undefined, view: StoreView): string[] {
  let policy: Policy | undefined;
  try {
    policy = checkedPolicyOf(spec);
  } catch (error) {
    const textOf = (of: ServiceSpec): string =>
      `${scaleLabels(of)[WITH_LABEL]} ${scaleLabels(of)[WAIT_LABEL]}`;
    const wasAccepted = existing && isWrong(existing.spec) && textOf(existing.spec) === textOf(spec);
    if (!wasAccepted || !isCreelError(error, "invalid_parameter")) throw error;
    return [`service ${spec.name} does not sleep: ${messageOf(error)}`];
  }
  if (!policy) return [];
  if (leadsBack(view, spec))
    throw invalid(
      `${WITH_LABEL} of service ${spec.name} forms a cycle: none of these services could wake first`,
    );
  return spec.endpoint?.ports.length
    ? [
        `service ${spec.name} may sleep, and connections to its published ports neither wake it nor keep it awake`,
      ]
    : [];
}

function isWrong(spec: ServiceSpec): boolean {
  try {
    checkedPolicyOf(spec);
    return false;
  } catch {
    // that is the answer
    return true;
  }
}

function leadsBack(view: StoreView, start: ServiceSpec): boolean {
  const reached = new Set([start]);
  for (const spec of reached) {
    for (const name of policyOf(spec)?.dependents ?? []) {
      const next = dependentOf(view, spec, name)?.spec;
      if (next ? next.name === start.name : nameCandidates(spec, name).includes(start.name)) return true;
      if (next) reached.add(next);
    }
  }
  return false;
}
