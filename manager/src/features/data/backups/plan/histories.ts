// After a rewind, the repository has backups of two histories, until the operator has chosen one.
import { CreelError, conflict, invalid, type Millis, maxOf } from "@creel/shared";
import type { RestoreVolumeRequest } from "@creel/shared/api/backups";
import type { RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { forgottenMoveAdvice } from "../../../../state/locations/mod.ts";
import type { StoreView } from "../../../../state/store/mod.ts";
import { instancesNamed } from "../../../volume-inventory/instances.ts";
import { formatVolumeName } from "../../../volume-inventory/volume-instance.ts";
import { NEWER, rewindAdvice, rewindOf, rewoundInstances } from "../lineage/rewinds.ts";
import type { Catalog } from "./catalog.ts";

/** restic stores whole seconds, and a base backup's time is rounded up. */
const ROUNDING_MS = 1_000;

function rewindFor(view: StoreView, { Volume, From }: RestoreVolumeRequest) {
  return rewoundInstances(view).find(
    ({ instance: { name, hostname, nodeId } }) =>
      name === Volume && (!From || From === hostname || From === nodeId),
  );
}

/** Turns `--snapshot newer` into a request for the newest data, from a catalog without the backups since the rewind. */
export function withinHistory<Request extends RestoreVolumeRequest>(
  view: StoreView,
  request: Request,
  catalog: Catalog,
  time: Millis,
): { request: Request; catalog: Catalog } {
  if (request.Snapshot !== NEWER) return { request, catalog };
  if (time) throw invalid("give either a snapshot or a time");
  const found = rewindFor(view, request);
  if (!found)
    throw new CreelError("no_such_backup", {
      message: `${formatVolumeName(request.Volume)} has not returned to older data: see creel backup ls and creel volume kept`,
    });
  // the node's other data was rewound at the same moment, but may have later copies
  const ofNode = rewoundInstances(view).filter(({ rewind }) => rewind.nodeId === found.rewind.nodeId);
  const endOf = (volume: string): Millis =>
    maxOf(
      ofNode.flatMap(({ rewind }) => (rewind.name === volume ? rewind.newerTime : [])),
      found.rewind.newerTime,
    );
  const snapshots = catalog.snapshots.filter((each) => each.time <= endOf(each.volume) + ROUNDING_MS);
  return { request: { ...request, Snapshot: undefined }, catalog: { ...catalog, snapshots } };
}

/** "The latest data" is ambiguous if the latest backup is of the older data, or older than the kept standby copy. */
export function rejectIfOlderHistory(
  view: StoreView,
  request: RestoreVolumeRequest,
  { time }: RepositorySnapshot,
): void {
  const found = rewindFor(view, request);
  if (found?.instance.state !== "present") return;
  const { instance, rewind } = found;
  if (rewind.source !== "standby copy" && time <= rewind.newerTime + ROUNDING_MS) return;
  throw conflict(
    `${formatVolumeName(instance.name)} has returned to older data, and its latest backup lacks writes that another copy has; ${rewindAdvice(instance)[0]}; to restore that backup anyway, add --accept-loss`,
  );
}

/** Data that is missing or rewound may have moved without the managers' knowledge, and be newer than each of its copies. */
export function rejectIfMoved(
  view: StoreView,
  { Volume, Snapshot, To, AcceptLoss }: RestoreVolumeRequest,
): void {
  if (AcceptLoss || (Snapshot && Snapshot !== NEWER) || (To && To !== Volume)) return;
  for (const instance of instancesNamed(view, Volume)) {
    const isAffected = instance.state === "missing" || rewindOf(view, instance) !== undefined;
    const advice = isAffected ? forgottenMoveAdvice(view, Volume, instance) : "";
    if (advice)
      throw conflict(`${formatVolumeName(Volume)}: ${advice}; to restore it anyway, add --accept-loss`);
  }
}
