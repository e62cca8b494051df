// Which volumes need a standby copy.

import { invalid, minOf, type NonEmpty } from "@creel/shared";
import { durationInMillis } from "@creel/shared/duration";
import { type Feature, requireFeatures } from "@creel/shared/features";
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import type { WithMeta } from "@creel/shared/kind";
import { STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { hostPathOf } from "@creel/shared/volume-mounts";
import type { Holding } from "../backups/holding.ts";
import { allHoldings, isPerNodeHolding } from "../backups/inventory.ts";
import { dataMounts, isCopyOf, replacementOf } from "../locations/mod.ts";
import { isPerNode, isPreview, type StoreView, stackOf } from "../store/mod.ts";

const LABEL = "creel.standby";
const INTERVAL_MS = { min: 10_000, max: 24 * 3_600_000 };
const STANDBY_VOLUMES: Feature = { what: `the label ${LABEL}`, level: 4, everywhere: true };

/** The volumes and folders of one node that share tasks. They are copied at one moment, and restored together. */
export interface Group {
  holdings: NonEmpty<Holding>;
  intervalMs: number;
}

const labelOf = (spec: ServiceSpec | undefined): string | undefined =>
  spec?.labels[LABEL] ?? spec?.task?.container?.labels[LABEL];

/** Undefined without a valid label. */
export function intervalOf(spec: ServiceSpec): number | undefined {
  const text = labelOf(spec);
  const ms = (text && durationInMillis(text)) || 0;
  return ms >= INTERVAL_MS.min && ms <= INTERVAL_MS.max ? ms : undefined;
}

/** Throws for a new label that cannot work, and returns warnings. */
export function checkLabel(spec: ServiceSpec, existing: ServiceSpec | undefined, view: StoreView): string[] {
  if ([undefined, "off", labelOf(existing)].includes(labelOf(spec))) return [];
  if (intervalOf(spec) === undefined)
    throw invalid(`${LABEL} must be off, or an interval from 10s to 24h, such as 1m`);
  if (spec.mode?.$case === "global" || spec.mode?.$case === "globalJob")
    throw invalid(`${LABEL} is not for a global service, whose volumes belong to their nodes`);
  requireFeatures([STANDBY_VOLUMES], view.nodes());
  return hasLocalData(spec) ? [] : [`service ${spec.name} has no local volume, so ${LABEL} has no effect`];
}

/** Whether the service has a volume or folder that could be copied. */
export function hasLocalData(spec: ServiceSpec): boolean {
  const hasFolder =
    stackOf({ spec }) !== undefined &&
    spec.task.container.mounts.some((mount) => !mount.readOnly && hostPathOf(mount));
  return dataMounts(spec).length > 0 || hasFolder;
}

/** Also those whose node is down. Previews get no copies. */
export function groupsIn(view: StoreView): Group[] {
  if (!view.services().some(({ spec }) => intervalOf(spec))) return [];
  return sharingTasks(view).flatMap(({ holdings, services }) => {
    const intervals = services.flatMap(({ spec }) => intervalOf(spec) ?? []);
    return intervals.length > 0 ? { holdings, intervalMs: minOf(intervals) } : [];
  });
}

interface Sharing {
  holdings: NonEmpty<Holding>;
  /** Without those of previews. */
  services: Service[];
}

const sharings = new WeakMap<StoreView, Sharing[]>();

/** All volumes and folders, in sets that have to be on one node. */
export function sharingTasks(view: StoreView): Sharing[] {
  return sharings.getOrInsertComputed(view, findSharing);
}

function findSharing(view: StoreView): Sharing[] {
  const left = new Set(
    allHoldings(view).filter((each) => !isPerNodeHolding(each) || !each.services.every(isPerNode)),
  );
  const groups: Sharing[] = [];
  for (const first of left) {
    const holdings: NonEmpty<Holding> = [first];
    left.delete(first);
    for (const known of holdings)
      for (const other of left)
        if (
          other.nodeId === known.nodeId &&
          other.services.some((service) => !isPerNode(service) && known.services.includes(service))
        ) {
          left.delete(other);
          holdings.push(other);
        }
    const services = holdings
      .flatMap((each) => each.services)
      .filter((service) => !isPreview(view, stackOf(service)));
    groups.push({ holdings, services });
  }
  return groups;
}

/** The record that is refreshed for the group: its newest. */
export function currentCopy(view: StoreView, { holdings }: Group): WithMeta<StandbyCopy> | undefined {
  return view
    .of(STANDBY_COPIES)
    .list()
    .filter(
      (copy) => copy.sources.length === holdings.length && holdings.every((each) => isCopyOf(copy, each)),
    )
    .sort((a, b) => b.meta.version - a.meta.version)[0];
}

/** Whether the data is there, and is not about to be replaced. */
export function isCopyable(view: StoreView, { holdings }: Group): boolean {
  return holdings.every(({ name, state }) => state === "present" && !replacementOf(view, name));
}
