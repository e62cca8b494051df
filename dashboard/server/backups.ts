// The dashboard's backup and restore actions.
import type { Action, AppliedChange, PlannedChange } from "@creel/shared/api/dashboard";
import type { RestClient } from "@creel/shared/client/calls";
import { CreelError } from "@creel/shared/errors";

export async function planBackupAction(client: RestClient, action: Action): Promise<PlannedChange> {
  const { Kind, ID: Volume, From, Snapshot } = action;
  if (Kind === "backup")
    return {
      Text: "It is backed up together with its tasks' other volumes. The tasks may pause briefly.",
      Version: await lastBackup(client, Volume),
    };
  const Restore = await client.call("POST /creel/backups/restore/plan", { body: { Volume, From, Snapshot } });
  return { Restore, Version: Restore.Version };
}

export async function startBackupAction(client: RestClient, action: Action): Promise<AppliedChange> {
  const { Kind, ID: Volume, From, Snapshot, Version } = action;
  if (Kind === "backup" && (await lastBackup(client, Volume)) !== Version)
    throw new CreelError("out_of_sequence");
  const { Operations } = await (Kind === "backup"
    ? client.call("POST /creel/backups/run", { body: { Volumes: [Volume] } })
    : client.call("POST /creel/backups/restore", { body: { Volume, From, Snapshot, IfVersion: Version } }));
  return { Warnings: [], Operations: Operations.map(({ ID }) => ID) };
}

/** The number of the operation that last backed up the volume, or is doing so. */
async function lastBackup(client: RestClient, volume: string): Promise<number> {
  const all = await client.call("GET /creel/operations");
  return Number(all.find(({ Kind, Volumes }) => Kind === "backup" && Volumes.includes(volume))?.ID ?? 0);
}
