// The copies that remember a generation of a volume or directory.
import { append, type Millis } from "@creel/shared";
import type { Generation, Rewind } from "@creel/shared/gen/cluster/v1/lineage.ts";
import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { BACKUP_RECORDS, LOG_STREAMS } from "@creel/shared/kinds/backups";
import { KEPT_COPIES, STANDBY_COPIES } from "@creel/shared/kinds/standby";
import type { NodeConnector } from "@creel/shared/tls";
import type { ControllerContext } from "../../../../orchestration/controllers/controller.ts";
import { isCopyOf } from "../../../../state/locations/mod.ts";
import type { StoreView } from "../../../../state/store/mod.ts";
import { configIn } from "../../../volume-inventory/backup-settings.ts";
import { isOwnSnapshot, isRehearsal } from "../../../volume-inventory/recovery.ts";
import type { Listing } from "../../../volume-inventory/steps.ts";
import { pickBackupManager, runVolumeStep } from "../../../volume-inventory/steps.ts";
import type { VolumeInstance } from "../../../volume-inventory/volume-instance.ts";

/** By the wall clock, which jumps after a snapshot that includes memory. */
const LISTING_MS = 3_600_000;
const TIMEOUT_MS = 600_000;

export interface Evidence {
  generation: Generation;
  source: Rewind["source"];
  /** The copy has the writes up to this time. */
  time: Millis;
  /** Set for a standby copy that the next refresh would overwrite. */
  standby?: StandbyCopy;
}

/** What the managers have recorded, and what the repository has. */
export function evidenceOf(view: StoreView, instance: VolumeInstance, listing?: Listing): Evidence[] {
  const { name, series } = instance;
  const ofCopy = (copy: StandbyCopy | undefined): Evidence[] => {
    const generation = copy?.generation && copy.sources.find((each) => each.name === name)?.lineage;
    return generation ? [{ generation, source: "standby copy", time: copy.time }] : [];
  };
  const found = view.list(KEPT_COPIES).flatMap(({ standby }) => ofCopy(standby));
  for (const standby of view.list(STANDBY_COPIES).filter((copy) => isCopyOf(copy, instance)))
    append(
      found,
      ofCopy(standby).map((each) => ({ ...each, standby })),
    );
  const add = (source: Rewind["source"], generation: Generation | undefined, time: Millis = 0): void => {
    if (generation) found.push({ generation, source, time });
  };
  const [last, stream] = [view.of(BACKUP_RECORDS).get(series)?.last, view.of(LOG_STREAMS).get(series)];
  add("backup", last?.generation, last?.time);
  add("WAL", stream?.generation, stream?.storedUntil);
  for (const each of listing?.snapshots ?? [])
    if (each.series === series && isOwnSnapshot(view, each)) add("backup", each.generation, each.time);
  for (const { origin, generation, until } of listing?.pieces ?? [])
    if (origin?.series === series && isOwnSnapshot(view, { ...origin, time: until }))
      add("WAL", generation, until);
  return found;
}

const listings = new WeakMap<NodeConnector, { keyId: string; at: Millis; listing: Promise<Listing> }>();

/**
 * The repository's content, at most an hour old. A single server's records are rewound with its disk, so only the repository
 * remembers the later generations.
 */
export async function recentListing(context: ControllerContext): Promise<Listing | undefined> {
  const { peers, clock, signal } = context;
  const view = context.view();
  const repository = configIn(view)?.repository;
  if (!repository || isRehearsal(view)) return undefined;
  let cached = listings.get(peers);
  if (cached?.keyId !== repository.keyId || Math.abs(clock.now() - cached.at) > LISTING_MS) {
    const options = { repository, signal, timeoutMs: TIMEOUT_MS };
    const listing = runVolumeStep(
      peers,
      pickBackupManager(view),
      { $case: "listSnapshots", value: {} },
      options,
    );
    cached = { keyId: repository.keyId, at: clock.now(), listing };
    listings.set(peers, cached);
  }
  return await cached.listing.catch((error: unknown) => {
    listings.delete(peers);
    throw error;
  });
}
