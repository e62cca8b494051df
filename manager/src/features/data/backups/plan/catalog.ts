// Collects the snapshots and WAL available to a restore, and evidence of how recent the data was.
import { elapsed, isCreelError, type Millis, messageOf, sleep } from "@creel/shared";
import type { LogPiece, LogStream, Receiver } from "@creel/shared/gen/cluster/v1/continuous.ts";
import { BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import type { ControllerContext } from "../../../../orchestration/controllers/controller.ts";
import { isDown, isReady, type StoreView } from "../../../../state/store/mod.ts";
import { writerOf } from "../../../volume-inventory/recovery.ts";
import type { Listing } from "../../../volume-inventory/steps.ts";
import { WalStreamClient } from "../continuous/nodes.ts";
import { receiversOf, streamsIn } from "../continuous/points.ts";

const UNREACHABLE_MS = 90_000;

/** The result of requesting a WAL upload from a receiver. */
export type ReceiverReport = { volume: string; receiver: Receiver } & (
  | { state: "stored" | "readable"; piece: LogPiece }
  | { state: "failed"; error: string }
  | { state: "down"; since: Millis }
  | { state: "gone" }
);

/** The input of the restore planner. */
export interface Catalog extends Listing {
  /** Taken before the listing, so every backup that it records must be in the listing. */
  view: StoreView;
  receivers: ReceiverReport[];
}

/** Where a catalog is read from. */
export interface CatalogSources extends Pick<ControllerContext, "view" | "clock" | "peers"> {
  signal?: AbortSignal;
  list(): Promise<Listing>;
}

/** Flushes the volumes' WAL receivers, up to `until` if the database is still running, then lists the repository. */
export async function readCatalog(
  sources: CatalogSources,
  volumes: string[],
  until: Millis,
): Promise<Catalog> {
  const view = sources.view();
  const receivers = await Promise.all(
    streamsIn(view)
      .filter(({ volume }) => volumes.includes(volume))
      .flatMap((stream) =>
        receiversOf(stream)
          .filter(({ discards }) => !discards)
          .map((receiver) => flush(sources, stream, receiver, until)),
      ),
  );
  const { snapshots, pieces } = await sources.list();
  return { view, snapshots, pieces, receivers };
}

async function flush(
  { view, clock, peers, signal }: CatalogSources,
  stream: LogStream,
  receiver: Receiver,
  until: Millis,
): Promise<ReceiverReport> {
  const nodes = new WalStreamClient(peers, signal);
  const about = { volume: stream.volume, receiver };
  const isInherited = (view().of(BACKUP_RECORDS).get(stream.id)?.last?.writer ?? "") !== writerOf(view());
  // Retry an unreachable node until it responds or is marked down.
  for (const end = elapsed(clock) + UNREACHABLE_MS; ; await sleep(clock, 1_000)) {
    const node = view().node(receiver.nodeId);
    const isLostToo = isInherited || receiver.nodeId === stream.nodeId;
    if (!node || (isLostToo && isDown(node))) return { ...about, state: "gone" };
    if (isDown(node)) return { ...about, state: "down", since: node.status?.since ?? 0 };
    try {
      const catchUp = isReady(view().node(stream.nodeId)) ? until : 0;
      const { piece, stored, storedUntil } = await nodes.request(view(), receiver, "store", catchUp);
      if (!piece) return { ...about, state: "gone" };
      return { ...about, state: "stored", piece: { ...piece, to: stored, until: storedUntil } };
    } catch (error) {
      if (isInherited && !isReady(node)) return { ...about, state: "gone" };
      if (isCreelError(error, "remote_unreachable") && elapsed(clock) < end) continue;
      const failed = { ...about, state: "failed", error: messageOf(error) } as const;
      // The upload failed, perhaps on a locked or full repository. A restore can still read the WAL from the receiver.
      return await nodes.request(view(), receiver, "look").then(
        ({ piece }): ReceiverReport => (piece ? { ...about, state: "readable", piece } : failed),
        () => failed,
      );
    }
  }
}
