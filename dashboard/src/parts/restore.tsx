import type { RestorePlan } from "@creel/shared/api/backups";
import type { Action } from "@creel/shared/api/dashboard";
import { bytes, dateTime, withLocalTimes } from "../format.ts";
import { useRead } from "../use-read.ts";
import { Note } from "./basics.tsx";

/** Refreshed rarely, because it lists the repository. */
const LISTING_MS = 10 * 60_000;

interface BackupChoiceProps {
  action: Action;
  choose(snapshot: string | undefined): void;
}

/** Offers the volume's newest data, and each of its backups, latest first. */
export function BackupChoice({ action: { ID, From, Snapshot }, choose }: BackupChoiceProps) {
  const { value = [], error } = useRead("GET /creel/backups/snapshots", undefined, LISTING_MS);
  const backups = value.filter(
    ({ Volume, Node, Own }) => Volume === ID && Own !== false && (!From || Node === From),
  );
  return (
    <>
      <label class="field">
        Source
        <select value={Snapshot ?? ""} onChange={(event) => choose(event.currentTarget.value || undefined)}>
          <option value="">The newest data</option>
          {backups.toReversed().map(({ ID: id, Time, Size }) => (
            <option key={id} value={id}>
              {[dateTime(Time), Size === undefined ? "size unknown" : bytes(Size), id.slice(0, 8)].join(
                " · ",
              )}
            </option>
          ))}
        </select>
      </label>
      <Note>{error && `The backups cannot be listed: ${error}`}</Note>
    </>
  );
}

export function RestoreSources({ plan: { Node, Volumes, Undo, Warnings } }: { plan: RestorePlan }) {
  return (
    <>
      {Volumes.map(({ Name, Snapshot, Time, ReplaysUntil }) => (
        <p key={Name}>
          <strong>{Name}</strong> gets {Snapshot ? `backup ${Snapshot.slice(0, 8)}` : "the standby copy"} from{" "}
          {dateTime(Time)}.{" "}
          {ReplaysUntil
            ? `Its WAL is replayed to the end, which is ${dateTime(ReplaysUntil)} so far.`
            : "Later changes are not restored."}
        </p>
      ))}
      <p>
        The tasks restart on {Node}. {Undo}
      </p>
      {Warnings.map((warning) => (
        <Note key={warning}>{withLocalTimes(warning)}</Note>
      ))}
    </>
  );
}
