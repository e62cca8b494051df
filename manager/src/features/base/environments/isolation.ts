// Rejects a stack's new uses of another environment's volumes, paths, networks, secrets and configs.

import { CreelError } from "@creel/shared";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackRecord, StackSource } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import type { Deploy, StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf, deploymentsOf, hasEnded } from "@creel/shared/kinds/deployment";
import { STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { overlaps } from "@creel/shared/overlap";
import { expandedUsesOf, matchesStack, ownersOf, type Use } from "@creel/shared/owners";
import { sharedWith } from "@creel/shared/policy";
import { isPreview } from "../../../state/feature-state/mod.ts";
import { existsOnAnyNode } from "../../../state/locations/mod.ts";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";
import { sourceAfter } from "./target.ts";

/** Checks a deployment or a rollback as a whole, before it changes a secret. */
export function checkDeploymentIsolation(view: StoreView, request: Deploy, content: StackContent): void {
  const files = (kind: "secret" | "config"): Use[] =>
    content[`${kind}s`].map(({ spec }) => ({ kind, name: spec.name, declared: true }));
  const wanted = [...usesIn(view, content.services), ...files("secret"), ...files("config")];
  check(view, request.stack, sourceAfter(view, request), wanted, () => []);
}

/** Checks a single service, such as a one-off task. */
export function checkServiceIsolation(
  view: StoreView,
  spec: ServiceSpec,
  existing: ServiceSpec | undefined,
): void {
  const stack = stackOf({ spec });
  if (stack === undefined) return;
  // A deployment was already checked as a whole, and its rollback must not be rejected.
  const accepted = () =>
    deploymentsOf(view, stack)
      .filter((each) => !hasEnded(each) || each.displaced.length > 0)
      .flatMap(({ content, before }) => [content, before])
      .flatMap((id) => usesIn(view, contentOf(view, id).services));
  const known = new Set(existing ? expandedUsesOf(view, existing).map(keyOf) : []);
  const added = expandedUsesOf(view, spec).filter((use) => !known.has(keyOf(use)));
  check(view, stack, view.of(STACK_RECORDS).get(stack)?.source, added, accepted);
}

const keyOf = ({ kind, name, readOnly }: Use): string => `${kind} ${readOnly ? "ro" : "rw"} ${name}`;

function usesIn(view: StoreView, services: { spec: ServiceSpec }[]): Use[] {
  return services.flatMap(({ spec }) => expandedUsesOf(view, spec));
}

function usesOfStack(view: StoreView, stack: string): Use[] {
  return usesIn(view, view.servicesOfStack(stack));
}

function check(
  view: StoreView,
  stack: string,
  source: StackSource | undefined,
  wanted: Use[],
  accepted: () => Use[],
): void {
  // A stored source without `sharing` does not say what the environments share, until its next deployment.
  if (wanted.length === 0 || (source?.environment && !source.sharing)) return;
  const others = view.list(STACK_RECORDS).filter((each) => each.id !== stack && each.source?.environment);
  if (others.length === 0) return;
  const present = new Set([...usesOfStack(view, stack), ...accepted()].map(keyOf));
  const added = wanted.filter(
    (use) => !present.has(keyOf(use)) && !present.has(keyOf({ ...use, readOnly: false })),
  );
  for (const other of added.length > 0 ? others : []) {
    const shared = [source, other.source].flatMap((each) => each?.sharing?.names ?? []);
    const isSibling = !isPreview(view, stack) && areSiblings(source, other.source);
    const theirs = isSibling ? usesOfEnvironment(view, other).filter((use) => !isListed(use, shared)) : [];
    const taken = added.filter((use) => {
      if (isListed(use, shared) || isSharedByLabel(view, use, stack)) return false;
      if (use.readOnly && !(isSibling && source?.environment)) return false;
      const owners = ownersOf(view, use);
      if (owners.includes(stack)) return false;
      // An unrelated project that declares the resource as external uses it deliberately.
      if (owners.includes(other.id)) return isSibling || use.declared;
      return theirs.some((each) => overlaps(use, each));
    });
    if (taken.length > 0)
      throw new CreelError("environment_overlap", {
        user: source?.environment ? `environment ${source.environment}` : `stack ${stack}`,
        environment: other.source?.environment ?? "",
        objects: [...new Set(taken.map(({ kind, name }) => `the ${kind} ${name}`))].join(", "),
        remedy: isSibling ? "list it under shared in creel.yaml" : "declare it as external",
      });
  }
}

/** Whether two stacks run the same application: as environments of one project, or from the same compose file. */
function areSiblings(a: StackSource | undefined, b: StackSource | undefined): boolean {
  if (!a || !b) return false;
  const haveRepositories = a.repository !== "" && b.repository !== "";
  const isSameProject = haveRepositories ? a.repository === b.repository : a.folder === b.folder;
  if (a.environment) return isSameProject || (!haveRepositories && a.project === b.project);
  // a preview has a project and no environment, and stricter rules of its own
  return !a.project && isSameProject && a.files.some((file) => b.files.includes(file));
}

/** An environment that is down still has its volumes. */
function usesOfEnvironment(view: StoreView, { id, volumes }: StackRecord): Use[] {
  const existing = volumes.filter((name) => existsOnAnyNode(view, name));
  return [...usesOfStack(view, id), ...existing.map((name): Use => ({ kind: "volume", name }))];
}

function isListed({ kind, name }: Use, shared: string[]): boolean {
  return shared.some((each) =>
    kind === "device" ? each.includes("/") && name.endsWith(each) : name === each,
  );
}

function isSharedByLabel(view: StoreView, { kind, name, declared }: Use, stack: string): boolean {
  if (declared || (kind !== "network" && kind !== "secret" && kind !== "config")) return false;
  return sharedWith(view[`${kind}ByName`](name)?.spec).some((given) => matchesStack(given, stack));
}
