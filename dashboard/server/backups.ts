// The dashboard's backup and restore actions. They change no spec, so their plan is only a description.
import type { BackupSnapshot } from "@creel/shared/api/backups";
import type { Action, PlannedChange } from "@creel/shared/api/dashboard";
import type { RestClient } from "@creel/shared/client/calls";
import { CreelError, invalid } from "@creel/shared/errors";

/** A restore's plan version is the timestamp of the backup that it would restore. */
export async function planBackupAction(client: RestClient, action: Action): Promise<PlannedChange> {
  if (action.Kind === "backup")
    return {
      Text: "It is backed up together with its tasks' other volumes. The tasks may pause briefly.",
      Version: 0,
    };
  const { ID, Time, Node, Method } = await lastBackup(client, action);
  const rest =
    Method === "base"
      ? "Its WAL is replayed to the end."
      : "Volumes backed up with it are also restored, except databases with continuous backup.";
  const text = `Its tasks restart with backup ${ID.slice(0, 8)} from ${Time.slice(0, 19)}Z, taken on ${Node}. ${rest} To get the current data back, run creel backup undo ${action.ID}.`;
  return { Text: text, Version: Date.parse(Time) };
}

/** Starts the backup or restore. A restore is rejected if a newer backup was made after it was planned. */
export async function startBackupAction(client: RestClient, action: Action): Promise<void> {
  if (action.Kind === "backup")
    return void (await client.call("POST /creel/backups/run", { body: { Volumes: [action.ID] } }));
  const { Time } = await lastBackup(client, action);
  if (Date.parse(Time) !== action.Version) throw new CreelError("out_of_sequence");
  await client.call("POST /creel/backups/restore", {
    body: { Volume: action.ID, From: action.From },
  });
}

async function lastBackup(client: RestClient, { ID: name, From }: Action): Promise<BackupSnapshot> {
  const all = await client.call("GET /creel/backups/snapshots");
  const last = all.findLast(
    ({ Volume, Node, Own }) => Volume === name && Own !== false && (!From || Node === From),
  );
  if (!last) throw invalid(`this cluster has no backup of ${name}`);
  return last;
}
