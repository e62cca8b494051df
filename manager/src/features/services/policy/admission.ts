import { isDeepStrictEqual } from "node:util";
import { invalid } from "@creel/shared";
import { droppedBy, refuseDroppedIsolation } from "@creel/shared/dropped-isolation";
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Deploy, StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import {
  contentOf,
  currentDeployment,
  deployedServices,
  deploymentsOf,
} from "@creel/shared/kinds/deployment";
import { isCreelLabel, type Labels, labelError, rowOf } from "@creel/shared/labels";
import { type Issue, policyOf, sectionLabels } from "@creel/shared/policy";
import { factsIn } from "@creel/shared/service-facts";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";

/** Rejects a spec with a new label error. A service may keep, or roll back to, labels that an earlier release accepted. */
export function admit(
  spec: ServiceSpec,
  existing?: Partial<Pick<Service, "spec" | "previousSpec" | "rollbackTarget">>,
): void {
  const earlier = [existing?.spec, existing?.previousSpec, existing?.rollbackTarget?.spec].filter(
    (each) => each !== undefined,
  );
  const isRefused = ({ kind, section }: Issue): boolean => {
    if (!section || (kind !== "error" && kind !== "conflict")) return false;
    return !earlier.some(
      (old) =>
        isDeepStrictEqual(sectionLabels(old, section), sectionLabels(spec, section)) &&
        (kind === "conflict" || policyOf(old).issues.some((issue) => issue.section === section)),
    );
  };
  const refused = policyOf(spec).issues.find(isRefused);
  if (refused) throw invalid(refused.text);
}

/** Rejects a new unknown `creel.*` label on a service, its containers or its volumes: it may be a mistyped protection. */
export function admitLabelNames(view: StoreView, spec: ServiceSpec, existing: Service | undefined): void {
  const unknown = unknownLabels(spec);
  if (unknown.length === 0) return;
  refuseNew(unknown, predecessorsOf(view, spec, existing).flatMap(unknownLabels));
}

/** Rejects a new unknown `creel.*` label on a stack's networks, secrets and configs. */
export function admitObjectLabels(view: StoreView, { stack }: Deploy, content: StackContent): void {
  const specs = [...content.networks, ...[...content.secrets, ...content.configs].map(({ spec }) => spec)];
  const unknown = specs.flatMap(({ labels }) => unknownIn(labels));
  if (unknown.length === 0) return;
  // A network keeps the labels that it was created with, so the last deployment may have others.
  const last = contentOf(view, deploymentsOf(view, stack).at(-1)?.content ?? "");
  const existing = [
    ...view.networks(),
    ...view.secrets(),
    ...view.configs(),
    ...last.secrets,
    ...last.configs,
  ];
  const earlier = [
    ...last.networks,
    ...existing.filter((each) => stackOf(each) === stack).map(({ spec }) => spec),
  ];
  refuseNew(
    unknown,
    earlier.flatMap(({ labels }) => unknownIn(labels)),
  );
}

function refuseNew(unknown: string[], accepted: string[]): void {
  const [name] = new Set(unknown).difference(new Set(accepted));
  if (name === undefined) return;
  const text = labelError(name, {}, "service") ?? "";
  throw invalid(text.includes(": ") ? text : `${text}: remove it, or use another prefix than creel.`);
}

function unknownLabels({ labels, task }: ServiceSpec): string[] {
  const { labels: ofContainers = {}, mounts = [] } = task?.container ?? {};
  return [labels, ofContainers, ...mounts.map(({ volumeLabels }) => volumeLabels ?? {})].flatMap(unknownIn);
}

function unknownIn(labels: Labels): string[] {
  return Object.keys(labels).filter((name) => isCreelLabel(name) && !rowOf(name, labels));
}

/** A service's earlier versions, and the one that a rollback restores. One-off tasks and hooks mount the volumes of their stack. */
function predecessorsOf(view: StoreView, spec: ServiceSpec, existing: Service | undefined): ServiceSpec[] {
  const stack = stackOf({ spec });
  const { runOf, preStartOf } = factsIn(spec.labels);
  const sources = (runOf ?? preStartOf) ? view.services().filter((each) => stackOf(each) === stack) : [];
  const isRollback = currentDeployment(view, stack)?.rollbackTo;
  const restored = isRollback
    ? deployedServices(view, stack).filter((each) => each.spec.name === spec.name)
    : [];
  return [
    existing?.spec,
    existing?.previousSpec,
    ...[...sources, ...restored].map((each) => each.spec),
  ].filter((each) => each !== undefined);
}

/** Rejects compose files with a new isolating setting that cannot take effect. */
export function admitIgnoredSettings(view: StoreView, { stack }: Deploy, { services }: StackContent): void {
  if (services.every((each) => droppedBy(each).length === 0)) return;
  // A deployment that has failed may have left some of its services running.
  const last = contentOf(view, deploymentsOf(view, stack).at(-1)?.content ?? "").services;
  const deployed = [...deployedServices(view, stack), ...last];
  refuseDroppedIsolation(
    services.map((each) => {
      const { name } = each.spec;
      const records = deployed.filter(({ spec }) => spec.name === name);
      // A service of `docker stack deploy` has no record.
      const running = records.length > 0 ? records : [{ ignored: [] }];
      return { service: name, wanted: droppedBy(each), running: view.serviceByName(name) ? running : [] };
    }),
  );
}
