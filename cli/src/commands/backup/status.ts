import type { BackupPlace, BackupResult } from "@creel/shared/api/backups";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import { ago, humanSize } from "../../output/format.ts";
import { formatList, type ListView } from "../../output/listing.ts";
import { backupText } from "../volume/cluster-list.ts";

const WAITS = {
  base: ", later commits have no backup until a new base backup is done",
  log: ", no node receives the log",
};

function streamText({ Stream, StreamWaitsFor }: BackupResult, node: string): string {
  if (StreamWaitsFor) return WAITS[StreamWaitsFor];
  if (Stream?.Receiver === node) return ", log only to the repository, up to a minute behind";
  return Stream ? `, log ${Stream.Synchronous ? "synchronously " : ""}to ${Stream.Receiver}` : "";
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
        return `not backed up: ${Backup.Error ? "the last try failed" : "its first backup is to come"}`;
      return `${backupText(Backup)}${streamText(Backup, Node)}${Backup.VerifiedAt && !Backup.VerifyError ? `, verified ${ago(Backup.VerifiedAt)}` : ""}`;
    },
  },
  headings: { Name: "PLACE", Backup: "LAST BACKUP" },
  columns: ["Name", "Services", "Node", "Size", "Backup"],
  quiet: "Name",
};

/** `creel backup status` */
export function status(command: Command, bind: Bind): void {
  command.action(
    bind(async (context: Context) => {
      if (!(await printStatus(context))) throw new Exit(1);
    }),
  );
  examples(command, "creel backup status");
  command.addHelpText(
    "after",
    "\nExit status: 1 if backups are not set up, one has failed or is overdue, or there is a gap that nobody has chosen.",
  );
}

/** Returns whether all is well. */
export async function printStatus({ client, print }: Context): Promise<boolean> {
  const {
    Repository,
    Settings,
    NextRun,
    NextVerify,
    State,
    Rehearsal,
    Places = [],
    Problems: problems,
  } = await client.call("GET /creel/backups", { query: { survey: true } });
  if (!Settings) {
    print("Nothing is backed up: creel backup init sets a repository up.");
    return false;
  }
  const { Last, Daily, Weekly, Monthly } = Settings.Keep;
  const times = (pattern: string, next?: string) =>
    next ? `${pattern} (${Settings.TimeZone}), next at ${next.slice(0, 19)}Z` : pattern;
  print(`Repository:     ${Repository}`);
  if (Rehearsal) print("Rehearsal:      this cluster only reads the repository, and follows no schedule");
  print(`Backups:        ${times(Settings.Schedule, NextRun)}`);
  print(`Verification:   ${times(Settings.VerifySchedule, NextVerify)}`);
  const kept = `the last ${Last}, and one for each of ${Daily} days, ${Weekly} weeks and ${Monthly} months`;
  print(`Kept:           ${Settings.KeepAll ? "all, as the retention is off" : kept}`);
  print(`Longest pause:  ${Settings.MaxPauseMs / 1000} s`);
  print(
    `Last backup:    ${backupText(State)}${State.VerifiedAt ? `, verified ${ago(State.VerifiedAt)}` : ""}`,
  );
  if (Places.length > 0) {
    for (const line of ["", ...(await formatList(Places, PLACES, {})), ""]) print(line);
    print("What tasks write elsewhere is in their containers, and goes with them.");
  }
  for (const problem of problems) print(`Problem:        ${problem}`);
  return problems.length === 0;
}
