import type { Explanation } from "@creel/shared/api/why";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { humanDuration } from "../../output/format.ts";

interface Options {
  json?: boolean;
}

export const service = (command: Command, bind: Bind) =>
  why(command, bind, "service", ["creel why service web", "creel why service --json web"]);
export const task = (command: Command, bind: Bind) =>
  why(command, bind, "task", ["creel why task web.3", "creel why task --json 3tfrlfqgqbyx"]);
export const node = (command: Command, bind: Bind) =>
  why(command, bind, "node", ["creel why node node2", "creel why node self"]);
export const route = (command: Command, bind: Bind) =>
  why(command, bind, "route", ["creel why route shop.example", "creel why route --json shop.example"]);
export const endpoint = (command: Command, bind: Bind) =>
  why(command, bind, "endpoint", ["creel why endpoint web", "creel why endpoint 10.0.1.5"]);

function why(command: Command, bind: Bind, kind: string, lines: string[]): void {
  command
    .argument(`<${kind}>`)
    .option("--json", "print the causes as JSON")
    .action(
      bind(async ({ client, print }: Context, name: string, o: Options) => {
        const explanation = await client.call("GET /creel/why", { query: { [kind]: name } });
        if (o.json) print(JSON.stringify(explanation, undefined, 2));
        else for (const line of whyLines(explanation)) print(line);
      }),
    );
  examples(command, ...lines);
}

/** Formats the causes, newest first, each with its age. */
export function whyLines({ Now, Summary, Causes }: Explanation): string[] {
  const now = Date.parse(Now);
  const rows = Causes.map((cause) => {
    const at = cause.At === undefined ? "" : `${humanDuration(now - Date.parse(cause.At)).toLowerCase()} ago`;
    const until =
      cause.Until === undefined
        ? ""
        : ` (${humanDuration(Date.parse(cause.Until) - now).toLowerCase()} more)`;
    return [at, `${taskNames(cause.Tasks, cause.Count)}${cause.Text}${until}`] as const;
  });
  const width = Math.max(0, ...rows.map(([at]) => at.length));
  return [Summary, ...rows.map(([at, text]) => `  ${at.padEnd(width)}  ${text}`)];
}

function taskNames(tasks: string[] = [], count = 0): string {
  if (tasks.length === 0) return "";
  const more = count - tasks.length;
  return `${tasks.join(", ")}${more > 0 ? ` and ${more} more` : ""}: `;
}
