import type { BackupPlace, BackupResult } from "@creel/shared/api/backups";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import { ago, humanSize, wholeSeconds } from "../../output/format.ts";
import { formatList, type ListView } from "../../output/listing.ts";
import { type JsonOptions, jsonOption, printReport } from "../../output/report.ts";
import { backupText } from "../volume/cluster-list.ts";

const WAL_WAIT_NOTES = {
  base: ", later commits are unprotected until a new base backup completes",
  log: ", no node is receiving the WAL",
};

function describeWalStream({ Stream, StreamWaitsFor }: BackupResult, node: string): string {
  if (StreamWaitsFor) return WAL_WAIT_NOTES[StreamWaitsFor];
  if (Stream?.Receiver === node) return ", WAL only to the repository, up to a minute behind";
  return Stream ? `, WAL ${Stream.Synchronous ? "synchronously " : ""}to ${Stream.Receiver}` : "";
}

const PLACES: ListView<BackupPlace> = {
  fields: {
    Name: ({ Name }) => Name,
    Services: ({ Services }) => Services.join(","),
    Node: ({ Node }) => Node || "-",
    Size: ({ Backup, NotBackedUp }) =>
      Backup?.Size === undefined || NotBackedUp ? "-" : humanSize(Backup.Size),
    Backup: ({ Backup, NotBackedUp, Node }) => {
      if (NotBackedUp || !Backup) return `not backed up: ${NotBackedUp}`;
      if (!Backup.At)
        return `not backed up: ${Backup.Error ? "the last attempt failed" : "the first backup has not run yet"}`;
      return `${backupText(Backup)}${describeWalStream(Backup, Node)}${Backup.VerifiedAt && !Backup.VerifyError ? `, verified ${ago(Backup.VerifiedAt)}` : ""}`;
    },
  },
  headings: { Name: "VOLUME OR PATH", Backup: "LAST BACKUP" },
  columns: ["Name", "Services", "Node", "Size", "Backup"],
  quiet: "Name",
};

/** `creel backup status` */
export function status(command: Command, bind: Bind): void {
  jsonOption(command).action(
    bind(async (context: Context, o: JsonOptions) => {
      if (!(await printStatus(context, o))) throw new Exit(1);
    }),
  );
  examples(command, "creel backup status");
  command.addHelpText(
    "after",
    "\nExits with code 1 if backups are not set up, a backup failed or is overdue, a node does not respond, or data is unprotected without being excluded.",
  );
}

/** Returns true if backups are configured and have no problems. */
export async function printStatus(context: Context, o: JsonOptions = {}): Promise<boolean> {
  const { client, print } = context;
  const found = await client.call("GET /creel/backups", { query: { survey: true } });
  const { Repository, Settings, NextRun, NextVerify, State, Rehearsal, Places, Problems: problems } = found;
  if (o.json) {
    printReport(context, o, found, []);
    return Boolean(Settings) && problems.length === 0;
  }
  if (!Settings) {
    print("Nothing is backed up: set up a repository with creel backup init.");
    return false;
  }
  const { Last, Daily, Weekly, Monthly } = Settings.Keep;
  const formatSchedule = (pattern: string, next?: string) =>
    next ? `${pattern} (${Settings.TimeZone}), next at ${wholeSeconds(next)}` : pattern;
  print(`Repository:     ${Repository}`);
  if (Rehearsal)
    print(
      `Rehearsal:      the repository is read-only for this cluster, and schedules are disabled${found.BlocksOutgoing ? "; tasks have no outgoing traffic" : ""}`,
    );
  print(`Backups:        ${formatSchedule(Settings.Schedule, NextRun)}`);
  print(`Verification:   ${formatSchedule(Settings.VerifySchedule, NextVerify)}`);
  const retention = `the last ${Last}, plus ${Daily} daily, ${Weekly} weekly and ${Monthly} monthly`;
  print(`Kept:           ${Settings.KeepAll ? "all (retention is off)" : retention}`);
  print(`Longest pause:  ${Settings.MaxPauseMs / 1000} s`);
  print(
    `Last backup:    ${backupText(State)}${State.VerifiedAt ? `, verified ${ago(State.VerifiedAt)}` : ""}`,
  );
  if (Places.length > 0) {
    for (const line of ["", ...(await formatList(Places, PLACES, {})), ""]) print(line);
    print("Data written to other paths is lost when its container is removed.");
  }
  for (const problem of problems) print(`Problem:        ${problem}`);
  return problems.length === 0;
}
