// Point-in-time recovery: finds the recovery window and the base backup for a target time.
import { CreelError, invalid, type Millis } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import type { RestoreVolumeRequest } from "@creel/shared/api/backups";
import { timeText } from "@creel/shared/cron";
import type { LogPiece, LogStream, Receiver, Replay } from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { LOG_STREAMS } from "@creel/shared/kinds/backups";
import { baseFor, type RecoveryWindow, recoveryWindowsOf } from "@creel/shared/recovery-windows";
import { isReady, type StoreView } from "../../../../state/store/mod.ts";
import { isOwnSnapshot, isRehearsal } from "../../../volume-inventory/recovery.ts";
import { formatToSecond } from "../../../volume-inventory/times.ts";
import { formatVolumeName } from "../../../volume-inventory/volume-instance.ts";
import type { WalStreamClient } from "./nodes.ts";

const DAY_MS = 24 * 3_600_000;
/** Number of recovery windows that an error lists on each side of an unrecoverable time. */
const LISTED_WINDOWS = 2;
const TIME = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(:\d\d(?:\.\d{1,9})?)? ?(Z|UTC|[+-]\d\d(?::?\d\d)?)?$/;

/** A snapshot, how far to replay WAL on top of it, and the time of the resulting data. */
export interface RecoveryPoint {
  snapshot: RepositorySnapshot;
  replay: Replay | undefined;
  at: Millis;
}

/** The available WAL segments and the time to recover to. */
export interface ReplayOptions {
  pieces: LogPiece[];
  /** 0 means the latest recoverable time. */
  time: Millis;
}

/** "2027-03-02 14:05" in a time zone, unless it names its own offset. */
export function parseTime(text: string, timeZone: string): Millis {
  const [, day, minute, seconds = ":00", zone] = TIME.exec(text.trim()) ?? [];
  const local = Date.parse(`${day}T${minute}${seconds}Z`);
  const offset = zone?.replace("UTC", "Z").replace(/^(.\d\d):?(\d\d)?$/, (_, h, m = "00") => `${h}:${m}`);
  const given = Date.parse(`${day}T${minute}${seconds}${offset ?? "Z"}`);
  if (!(given > 0) || !timeText(local).startsWith(`${day}T${minute}`))
    throw invalid(
      `"${text.slice(0, 60)}" is not a valid time: use a format such as "2027-03-02 14:05" or "2027-03-02 14:05:30+01:00"`,
    );
  if (offset) return given;
  const format = new Intl.DateTimeFormat("en", { timeZone, timeZoneName: "longOffset" });
  const offsetAt = (time: Millis) =>
    -Date.parse(`1970-01-01T00:00${/[+-]\d\d:\d\d/.exec(format.format(time))?.[0] ?? "Z"}`);
  const times = [...new Set([local - DAY_MS, local + DAY_MS].map(offsetAt))].flatMap((each) =>
    offsetAt(local - each) === each ? local - each : [],
  );
  if (times[0] !== undefined && times.length === 1) return times[0];
  throw invalid(`the clocks of ${timeZone} were changed at ${text}: add a UTC offset, such as +01:00`);
}

/** The current and former receivers, which may have WAL that is not uploaded yet. */
export function receiversOf({ chain, receiverId, formers }: LogStream): Receiver[] {
  const all = [...formers, ...(receiverId ? [{ nodeId: receiverId, chainId: chain.id }] : [])];
  return chain.layout ? all : formers;
}

/**
 * Empty segments that extend each recovery window: only the stream record knows that nothing was committed since the last
 * upload.
 */
export function recordedWalSegments(view: StoreView): LogPiece[] {
  return view.list(LOG_STREAMS).map(({ chain, stored, storedUntil }) => ({
    chainId: chain.id,
    from: stored,
    to: stored,
    sure: 0,
    until: storedUntil,
  }));
}

/** The recorded segments plus the receivers' WAL. Unresponsive receivers are skipped, as a restore could not read them either. */
export async function receivedWalSegments(view: StoreView, nodes: WalStreamClient): Promise<LogPiece[]> {
  const ready = streamsIn(view)
    .flatMap(receiversOf)
    .filter(({ nodeId }) => isReady(view.node(nodeId)));
  const responses = await Promise.allSettled(ready.map((receiver) => nodes.request(view, receiver, "look")));
  return [
    ...recordedWalSegments(view),
    ...responses.flatMap((each) => (each.status === "fulfilled" && each.value.piece) || []),
  ];
}

/** Empty in a rehearsal, whose stream records refer to the real cluster's nodes, which it must not contact. */
export function streamsIn(view: StoreView): LogStream[] {
  return isRehearsal(view) ? [] : view.list(LOG_STREAMS);
}

/** "from 2027-03-01T03:00:12Z to 2027-03-02T14:05:30Z" */
export function formatRecoveryWindow({ from, until }: Pick<RecoveryWindow, "from" | "until">): string {
  return `from ${formatToSecond(from)} to ${formatToSecond(until)}`;
}

/** Returns undefined if no WAL is replayed: the user named a snapshot, or the latest snapshot is newer than all WAL. */
export function findRecoveryPoint(
  view: StoreView,
  { Volume: name, From: from, Snapshot: id }: RestoreVolumeRequest,
  all: RepositorySnapshot[],
  { pieces, time }: ReplayOptions,
): RecoveryPoint | undefined {
  if (id && time) throw invalid("give either a snapshot or a time");
  if (id) return undefined;
  const ofVolume = all.filter(({ volume, hostname }) => volume === name && (!from || hostname === from));
  const own = ofVolume.filter((snapshot) => isOwnSnapshot(view, snapshot));
  const snapshots = own.length > 0 ? own : ofVolume;
  const windows = recoveryWindowsOf(snapshots, pieces);
  const last = snapshots.at(-1);
  const window = time
    ? windows.findLast((each) => each.from <= time && time <= each.until)
    : windows.findLast(
        (each) => last && (each.until >= last.time || each.bases.some(({ id }) => id === last.id)),
      );
  const snapshot = window && baseFor(window, time || Number.POSITIVE_INFINITY);
  if (window && snapshot) {
    const until = time || Math.max(window.until, snapshot.time);
    return { snapshot, replay: { time, until, to: window.log.to, note: "", tails: [] }, at: until };
  }
  if (!time) return undefined;
  const message =
    windows.length === 0
      ? `${formatVolumeName(name)} has no continuous backup, which point-in-time recovery needs: pick a backup from creel backup ls, and pass it with --snapshot`
      : `${formatVolumeName(name)} cannot be restored to ${formatToSecond(time)}: its recovery window is ${describeNearbyWindows(windows, time)}`;
  throw new CreelError("no_such_backup", { message });
}

/** Lists the recovery windows nearest to `time`, and counts the rest. */
function describeNearbyWindows(windows: RecoveryWindow[], time: Millis): string {
  const named = [
    ...windows.filter(({ until }) => until < time).slice(-LISTED_WINDOWS),
    ...windows.filter(({ from }) => from > time).slice(0, LISTED_WINDOWS),
  ];
  const others = windows.length - named.length;
  return [
    ...named.map(formatRecoveryWindow),
    ...(others > 0 ? [`in ${plural(others, "other window")}`] : []),
  ].join(", and ");
}
