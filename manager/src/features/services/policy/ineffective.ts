// Finds the settings that cannot take effect.

import { posix } from "node:path";
import type { Risk, Subject } from "@creel/shared/api/status";
import { isWithin } from "@creel/shared/data-files";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { deployedServices } from "@creel/shared/kinds/deployment";
import { labelErrors } from "@creel/shared/labels";
import { hostnameOf } from "@creel/shared/node-name";
import { mountText, nameCandidates, policyOf, volumeBackupOf } from "@creel/shared/policy";
import { EPHEMERAL_PATH, hostPathOf } from "@creel/shared/volume-mounts";
import { shortList } from "../../../diagnostics/causes/placement.ts";
import { serviceSubject } from "../../../diagnostics/causes/problem.ts";
import { clusterSubject, nodeSubject } from "../../../diagnostics/status/nodes.ts";
import { isPreview } from "../../../state/feature-state/mod.ts";
import { hasLeft, type StoreView, stackOf } from "../../../state/store/mod.ts";
import { storedAnonymous } from "../../data/backups/coverage.ts";
import { hasEnoughManagers } from "../../data/failover/policy.ts";
import { clusterBlocker, specBlocker } from "../../data/failover/readiness.ts";
import { configIn } from "../../volume-inventory/backup-settings.ts";
import { owningServices } from "../../volume-inventory/labels.ts";

/** Leaves room for the other risks in the status. */
const MAX_RISKS = 20;
const NO_COPY = "creel.failover needs creel.standby or creel.backup.continuous";

type Named = Pick<ServiceSpec, "name" | "labels">;

const prefixWithService = ({ name }: ServiceSpec, text: string): string =>
  text.startsWith(`service ${name} `) ? text : `service ${name}: ${text}`;

/** The warnings for a service that is created or updated. */
export function ineffectiveInService(
  view: StoreView,
  spec: ServiceSpec,
  inPreview: boolean = isPreview(view, stackOf({ spec })),
): string[] {
  return [...ownIssues(view, spec, inPreview), ...(inPreview ? [] : missingInCluster(view, spec))];
}

/** Warns that an outage has suspended failover. `--strict` ignores this, so that a fix can still be deployed. */
export function suspendedInDeployment(view: StoreView, { content, preview }: Deploy): string[] {
  const blocker = !preview && hasEnoughManagers(view) && clusterBlocker(view);
  if (!blocker || !content?.services.some(({ spec }) => policyOf(spec).failover)) return [];
  return [`no service will fail over, because ${blocker.cause}: ${blocker.fix}`];
}

/** The warnings that `creel up` prints when it finishes. */
export function ineffectiveInDeployment(
  view: StoreView,
  { stack, content, preview, partial }: Deploy,
): string[] {
  if (!content) return [];
  const names = content.services.map(({ spec }) => spec.name);
  // the label may be on another service that mounts the same data
  const hasCopies = content.services
    .map(({ spec }) => policyOf(spec))
    .some(({ standby, backup }) => standby ?? backup.continuous);
  const inPreview = preview !== undefined || isPreview(view, stack);
  const isWholeStack = !inPreview && !partial;
  return [
    ...content.services.flatMap(({ spec, ignored }) => [
      ...ineffectiveInService(view, spec, inPreview),
      ...(isWholeStack ? missingServices(view, spec, names) : []),
      ...(isWholeStack && !hasCopies && policyOf(spec).failover ? [prefixWithService(spec, NO_COPY)] : []),
      ...ignored.map((text) => prefixWithService(spec, text)),
    ]),
    ...content.networks.flatMap((spec) => objectIssues("network", spec)),
    ...content.secrets.flatMap(({ spec }) => objectIssues("secret", spec)),
    ...content.configs.flatMap(({ spec }) => objectIssues("config", spec)),
  ];
}

/** Omits missing cluster prerequisites: backups, standby copies and failover report those themselves. */
export function ineffectiveRisks(view: StoreView): Risk[] {
  const risks: Risk[] = [];
  const add = (Subject: Subject, texts: string[]): void => {
    for (const Summary of texts)
      risks.push({ Kind: "ineffective-setting", Subject, Summary, Advice: "correct or remove the setting" });
  };
  for (const [stack, services] of Map.groupBy(view.services(), stackOf)) {
    const inPreview = isPreview(view, stack);
    const ignored = new Map(deployedServices(view, stack).map((each) => [each.spec.name, each.ignored]));
    for (const service of services) {
      const { spec } = service;
      const dropped = (ignored.get(spec.name) ?? []).map((text) => prefixWithService(spec, text));
      const missing = inPreview ? [] : missingServices(view, spec, [...ignored.keys()]);
      add(serviceSubject(service), [...missing, ...ownIssues(view, spec, inPreview), ...dropped]);
    }
  }
  for (const kind of ["network", "secret", "config"] as const)
    for (const object of view[`${kind}s`]()) {
      const stack = stackOf(object);
      add(
        stack ? { Kind: "stack", ID: stack, Name: stack } : clusterSubject(view),
        objectIssues(kind, object.spec),
      );
    }
  for (const node of view.nodes())
    add(nodeSubject(node), objectIssues("node", { ...node.spec, name: hostnameOf(node) }));
  const cut = risks.splice(MAX_RISKS);
  if (cut.length > 0) add(clusterSubject(view), [`further settings without effect: ${cut.length}`]);
  return risks;
}

function objectIssues(kind: "network" | "secret" | "config" | "node", { name, labels }: Named): string[] {
  return labelErrors(labels, kind).map((text) => `${kind} ${name}: ${text}`);
}

/** A preview deliberately has no ports, backups or standby copies, so its unused settings are not reported. */
function ownIssues(view: StoreView, spec: ServiceSpec, inPreview: boolean): string[] {
  const issues = policyOf(spec).issues.filter(({ kind }) => !inPreview || kind !== "unused");
  return [
    ...issues.map(({ text }) => text),
    ...(inPreview ? [] : [...foreignData(view, spec), ...unmatchedExclusions(view, spec)]),
  ].map((text) => prefixWithService(spec, text));
}

/**
 * Reports labels that would apply to another stack's data. If the service has its own data, service-wide labels refer to that.
 */
function foreignData(view: StoreView, spec: ServiceSpec): string[] {
  const { data, backup, standby, failover } = policyOf(spec);
  const isForAll = data.written.length === 0 && (standby || failover || backup.schedule);
  return spec.task.container.mounts.flatMap((mount) => {
    const { isEnabled, schedule } = volumeBackupOf(mount);
    const isLabelled = isForAll || backup.dump?.mount === mount || isEnabled === false || schedule;
    if (!mount.readOnly || !isLabelled) return [];
    const owners = owningServices([{ spec }, ...view.services()], hostPathOf(mount) ?? mount.source);
    if (owners.some((each) => each.spec === spec)) return [];
    return `its labels have no effect on ${mountText(mount)}, which it only reads: set them in the stack that writes to it`;
  });
}

/** An image's anonymous volumes are not in the spec. They are known once a backup has found them. */
function unmatchedExclusions(view: StoreView, spec: ServiceSpec): string[] {
  const { excluded } = policyOf(spec).backup;
  if (excluded.length === 0) return [];
  const id = view.serviceByName(spec.name)?.id;
  const anonymous = storedAnonymous(view).filter(({ serviceId }) => serviceId === id);
  const { mounts, sent } = spec.task.container;
  const targets = [...mounts, ...(sent?.files ?? []), ...anonymous].map(({ target }) =>
    posix.resolve("/", target),
  );
  const path = excluded
    .slice(0, MAX_RISKS)
    .find((each) => !EPHEMERAL_PATH.test(each) && !targets.some((target) => isWithin(target, each)));
  if (path === undefined) return [];
  const mounted = targets.length > 0 ? `; it mounts ${shortList(targets)}` : "";
  return [`creel.backup.exclude has no effect on ${path}: nothing is mounted there${mounted}`];
}

/** `planned`: the services that a deployment may yet create. */
function missingServices(view: StoreView, spec: ServiceSpec, planned: string[]): string[] {
  const exists = (name: string): boolean => planned.includes(name) || view.serviceByName(name) !== undefined;
  return policyOf(spec)
    .references.filter(({ name }) => !nameCandidates(spec, name).some(exists))
    .map(({ label, name }) =>
      prefixWithService(spec, `the label ${label} names ${name}, but there is no such service`),
    );
}

function missingInCluster(view: StoreView, spec: ServiceSpec): string[] {
  const { backup, standby, failover } = policyOf(spec);
  const wantsBackups = backup.isEnabled ?? backup.schedule ?? backup.dump ?? backup.continuous;
  const blocker = failover && hasEnoughManagers(view) && specBlocker(view, spec);
  const hasOneNode = view.nodes().filter((node) => !hasLeft(node)).length < 2;
  const texts = [
    blocker && `will not fail over, because ${blocker.cause}: ${blocker.fix}`,
    wantsBackups && !configIn(view)?.repository && "is not backed up until you run creel backup init",
    standby && hasOneNode && "gets no standby copy until the cluster has a second node",
    failover && !hasEnoughManagers(view) && "will not fail over until the cluster has three managers",
  ];
  return texts.flatMap((text) => (text ? `service ${spec.name} ${text}` : []));
}
