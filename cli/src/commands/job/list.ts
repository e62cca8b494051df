import type { Job, JobRun } from "@creel/shared/api/jobs";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { ago, humanDuration, wholeSeconds } from "../../output/format.ts";
import { formatList, type ListOptions, type ListView, listOptions } from "../../output/listing.ts";

const jobs: ListView<Job> = {
  fields: {
    ID: ({ ID }) => ID,
    Name: ({ Name }) => Name,
    Schedule: ({ Schedule, TimeZone }) =>
      Schedule ? `${Schedule}${TimeZone === "UTC" ? "" : ` (${TimeZone})`}` : "-",
    LastRun: ({ Runs }) => (Runs[0] ? ago(Runs[0].StartedAt) : "never"),
    Result: ({ Runs }) => Runs[0]?.Result ?? "-",
    NextRun: ({ NextRun, Paused }) => (NextRun ? wholeSeconds(NextRun) : Paused ? "paused" : "-"),
  },
  columns: ["Name", "Schedule", "LastRun", "Result", "NextRun"],
  quiet: "Name",
};

const runs: ListView<JobRun> = {
  fields: {
    Run: ({ Iteration }) => Iteration || "-",
    Started: ({ StartedAt }) => wholeSeconds(StartedAt),
    Took: ({ Iteration, StartedAt, EndedAt }) =>
      Iteration && EndedAt ? humanDuration(Date.parse(EndedAt) - Date.parse(StartedAt)) : "-",
    Result: ({ Result }) => Result,
    Message: ({ Message }) => Message,
  },
  columns: ["Run", "Started", "Took", "Result", "Message"],
  quiet: "Run",
};

/** `creel job ls` */
export function ls(command: Command, bind: Bind): void {
  listOptions(command, { quiet: "print only names" }).action(
    bind(async ({ client, print }: Context, o: ListOptions) => {
      for (const line of await formatList(await client.call("GET /creel/jobs"), jobs, o)) print(line);
    }),
  );
  examples(command, "creel job ls");
}

/** `creel job history` */
export function history(command: Command, bind: Bind): void {
  listOptions(command.argument("<job>"), { quiet: "print only run numbers" }).action(
    bind(async ({ client, print }: Context, id: string, o: ListOptions) => {
      const { Runs } = await client.call("GET /creel/jobs/:id", { params: { id } });
      for (const line of await formatList(Runs, runs, o)) print(line);
    }),
  );
  examples(command, "creel job history report");
}
