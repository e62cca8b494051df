import { createHash } from "node:crypto";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Service, VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import { KeptCopy, type StandbyCopy, type StandbyShrink } from "@creel/shared/gen/cluster/v1/standby.ts";
import type { RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { WithMeta } from "@creel/shared/kind";
import { KEPT_COPIES } from "@creel/shared/kinds/standby";
import { policyOf } from "@creel/shared/policy";
import { hasSize, SHRINK } from "@creel/shared/shrink";
import { isPreview } from "../feature-state/mod.ts";
import { type StoreView, stackOf } from "../store/mod.ts";
import { serviceNameOf } from "./names.ts";
import { wasRestoredSince } from "./operations.ts";

export function keptCopyId(nodeId: string, name: string): string {
  return createHash("sha256").update(`${nodeId} ${name}`).digest("hex").slice(0, 12);
}

/** The record of a node's volume or directory, not yet measured. */
export function keptPlace(
  nodeId: string,
  name: string,
  { original = name, ...rest }: Pick<KeptCopy, "reason" | "time" | "engineId"> & { original?: string },
): KeptCopy {
  const id = keptCopyId(nodeId, name);
  return KeptCopy.fromPartial({ id, nodeId, name, originals: [original], bytes: -1, ...rest });
}

/** False for previews and caches, whose data is disposable. */
export function leavesKeptCopies(view: StoreView, service: Service): boolean {
  return !isPreview(view, stackOf(service)) && !policyOf(service.spec).data.isCache;
}

/** Whether a service that has used the volume goes on, so that the volume is either live or a kept copy. */
export function hasLastingUser(view: StoreView, { users }: VolumeCopy): boolean {
  return Object.entries(users).some(([user, id]) => {
    const service = id === "" ? view.serviceByName(serviceNameOf(user)) : view.service(id);
    return service !== undefined && leavesKeptCopies(view, service);
  });
}

/** The write that records a standby generation as a kept copy. */
export function keptStandby(
  copy: StandbyCopy,
  reason: KeptCopy["reason"],
  shrink?: StandbyShrink,
): ObjectWrite {
  const { id, nodeId, sources, time } = copy;
  const [originals, standby] = [sources.map(({ name }) => name), { ...copy, meta: undefined, error: "" }];
  return KEPT_COPIES.put(
    KeptCopy.fromPartial({ id, nodeId, standby, originals, reason, time, bytes: -1, shrink }),
  );
}

/** The kept copies of a volume or directory, newest first. */
export function keptCopiesOf(view: StoreView, name: string): WithMeta<KeptCopy>[] {
  return view
    .list(KEPT_COPIES)
    .filter(({ originals, isObsolete }) => originals.includes(name) && !isObsolete)
    .sort((a, b) => b.time - a.time);
}

/** Whether the copy may be what the operator wants instead of the live data, and no choice is recorded. */
export function asksForChoice({ standby, reason, isAccepted }: KeptCopy): boolean {
  return (standby !== undefined || reason === "later") && !isAccepted;
}

/** Whether the operator has adopted or restored the original since the copy was kept. A restore of shrunk data does not count. */
export function isAccepted(
  view: StoreView,
  { isAccepted, shrink, originals, time, meta }: WithMeta<KeptCopy>,
): boolean {
  if (isAccepted) return true;
  if (!shrink) return originals.some((name) => wasRestoredSince(view, name, meta.createdAt));
  const hasData = (source?: RepositorySnapshot): boolean => {
    if (!source) return false;
    if (source.bytes > 0 && source.bytes >= SHRINK.regrown * shrink.bytes) return true;
    // a dump is smaller than the files that it was made from
    return (source.method === "dump" || !hasSize(source)) && source.time <= time;
  };
  return wasRestoredSince(view, shrink.name, meta.createdAt, hasData);
}
