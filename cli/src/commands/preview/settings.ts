import type { PreviewSettings } from "@creel/shared/api/previews";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { collect, parseCpus, parseDuration, parseSize, parseWholeNumber } from "../../options/values.ts";
import { binarySize, humanDuration } from "../../output/format.ts";
import { atPreviews } from "./previews.ts";

interface UpdateOptions {
  maxPreviews?: number;
  maxTasks?: number;
  memory?: number;
  cpus?: number;
  maxLifetime?: number;
  reserve?: string[];
  unreserve?: string[];
  allowCopy?: string[];
  denyCopy?: string[];
}

/** `creel preview settings` */
export function settings(command: Command, bind: Bind): void {
  command.action(
    bind(async (context: Context) =>
      show(context, await atPreviews(context).client.call("GET /creel/preview-settings")),
    ),
  );
  examples(command, "creel preview settings");
}

/** `creel preview update` */
export function update(command: Command, bind: Bind): void {
  command
    .option("--max-previews <count>", "previews that the cluster has at most (default: 20)", parseWholeNumber)
    .option("--max-tasks <count>", "tasks that each preview has at most (default: 20)", parseWholeNumber)
    .option("--memory <size>", "memory that each of their tasks gets at most (default: 1g)", parseSize)
    .option("--cpus <number>", "processors that each of their tasks gets at most (default: 1)", parseCpus)
    .option(
      "--max-lifetime <duration>",
      "longest time after a preview's last up (default: 30d)",
      parseDuration,
    )
    .option("--reserve <prefix>", "let deployers make nothing but previews under this prefix", collect)
    .option("--unreserve <prefix>", "undo --reserve", collect)
    .option("--allow-copy <prefix=stack>", "let these previews start from the backups of this stack", collect)
    .option("--deny-copy <prefix=stack>", "undo --allow-copy", collect)
    .action(
      bind(async (context: Context, o: UpdateOptions) => {
        const body = {
          MaxPreviews: o.maxPreviews,
          MaxTasks: o.maxTasks,
          MemoryBytes: o.memory,
          NanoCPUs: o.cpus,
          MaxLifetime: o.maxLifetime,
          Reserve: o.reserve,
          Unreserve: o.unreserve,
          AllowCopies: o.allowCopy?.map(copyOf),
          DenyCopies: o.denyCopy?.map(copyOf),
        };
        show(context, await atPreviews(context).client.call("POST /creel/preview-settings", { body }));
      }),
    );
  examples(
    command,
    "creel preview update --max-previews 10 --memory 512m",
    "creel preview update --allow-copy notes-preview=notes-staging",
  );
}

function copyOf(text: string): PreviewSettings["Copies"][number] {
  const [Prefix, Stack, ...rest] = text.split("=");
  if (Prefix && Stack && rest.length === 0) return { Prefix, Stack };
  throw invalid(`"${text}" is not PREFIX=STACK, such as notes-preview=notes-staging`);
}

function show({ print }: Context, current: PreviewSettings): void {
  const list = (texts: string[]) => texts.join(", ") || "none";
  print(`Previews:   at most ${current.MaxPreviews}, each with at most ${current.MaxTasks} tasks`);
  print(
    `Each task:  at most ${binarySize(current.MemoryBytes)} of memory, and ${current.NanoCPUs / 1e9} of the processors`,
  );
  print(`Lifetime:   at most ${humanDuration(current.MaxLifetime / 1e6).toLowerCase()} after the last up`);
  print(`Reserved:   ${list(current.Reserved)}`);
  print(`Copies:     ${list(current.Copies.map(({ Prefix, Stack }) => `${Prefix}=${Stack}`))}`);
}
