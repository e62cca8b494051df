import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { KeptCopy, type StandbyCopy, type StandbyShrink } from "@creel/shared/gen/cluster/v1/standby.ts";
import type { WithMeta } from "@creel/shared/kind";
import { KEPT_COPIES } from "@creel/shared/kinds/standby";
import type { StoreView } from "../store/mod.ts";
import { wasRestoredSince } from "./operations.ts";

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

/** Whether the operator has adopted or restored the original since the copy was kept. */
export function isAccepted(
  view: StoreView,
  { isAccepted, shrink, originals, meta }: WithMeta<KeptCopy>,
): boolean {
  return (
    isAccepted ||
    (shrink ? [shrink.name] : originals).some((name) => wasRestoredSince(view, name, meta.createdAt))
  );
}
