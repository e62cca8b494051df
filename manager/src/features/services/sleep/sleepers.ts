// Which services may sleep, and which of them depend on which.

import { invalid } from "@creel/shared";
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { SleepPolicy } from "@creel/shared/policy";
import { nameCandidates, policyOf } from "@creel/shared/policy";
import { isPreview } from "../../../state/feature-state/mod.ts";
import { perView, type StoreView, stackOf } from "../../../state/store/mod.ts";

/** A service that may sleep. */
export interface Sleeper extends Omit<SleepPolicy, "dependents"> {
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

/** Resolves a name in `creel.scale.with`. Only within the same stack, so that one stack cannot wake another's services. */
function dependentOf(view: StoreView, spec: ServiceSpec, name: string): Service | undefined {
  return nameCandidates(spec, name)
    .map((each) => view.serviceByName(each))
    .find((other) => other && stackOf(other) === stackOf({ spec }));
}

/**
 * The services that may sleep, by id. Excludes services that a user stopped or scaled to 0, and services with a dependent that never
 * sleeps or does not exist.
 */
export const sleepersOf = perView((view): Map<string, Sleeper> => {
  const sleepers = new Map<string, Sleeper>();
  const visited = new Set<string>();
  // In a cycle, a service is found visited but not yet added, so the whole cycle is excluded.
  const visit = (service: Service | undefined): Sleeper | undefined => {
    const policy = service && policyOf(service.spec).sleep;
    if (!service || !policy || visited.has(service.id)) return service && sleepers.get(service.id);
    visited.add(service.id);
    const { spec } = service;
    if (spec.mode?.$case !== "replicated" || spec.mode.value.replicas === 0 || service.stopped)
      return undefined;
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
  return sleepers;
});

/** Why a service that is meant to sleep with others never does; undefined if it may, or is not meant to. */
export function sleeplessText(view: StoreView, { id, spec }: Service): string | undefined {
  const sleepers = sleepersOf(view);
  const names = sleepers.has(id) ? [] : (policyOf(spec).sleep?.dependents ?? []);
  const name = names.find((each) => !sleepers.has(dependentOf(view, spec, each)?.id ?? ""));
  if (name === undefined) return undefined;
  const what = dependentOf(view, spec, name) ? "does not sleep" : "is not a service of its stack";
  return `it stays awake: its label creel.scale.with names ${name}, which ${what}`;
}

/** Refuses a cycle, and returns warnings. */
export function checkSleep(spec: ServiceSpec, view: StoreView): string[] {
  if (!policyOf(spec).sleep) return [];
  if (hasCycle(view, spec))
    throw invalid(
      `creel.scale.with of service ${spec.name} forms a cycle: none of these services could wake first`,
    );
  return spec.endpoint?.ports.length
    ? [
        `service ${spec.name} may sleep, and connections to its published ports neither wake it nor keep it awake`,
      ]
    : [];
}

function hasCycle(view: StoreView, start: ServiceSpec): boolean {
  const reached = new Set([start]);
  for (const spec of reached) {
    for (const name of policyOf(spec).sleep?.dependents ?? []) {
      const next = dependentOf(view, spec, name)?.spec;
      if (next ? next.name === start.name : nameCandidates(spec, name).includes(start.name)) return true;
      if (next) reached.add(next);
    }
  }
  return false;
}
