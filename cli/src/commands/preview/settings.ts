import type { PreviewSettings } from "@creel/shared/api/previews";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { collect, parseCpus, parseDuration, parseSize, parseWholeNumber } from "../../options/values.ts";
import { binarySize, humanDuration } from "../../output/format.ts";
import { type JsonOptions, jsonOption, printReport } from "../../output/report.ts";
import { previewClusterContext } from "./previews.ts";

interface UpdateOptions extends JsonOptions {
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
  jsonOption(command)
    .option(
      "--max-previews <count>",
      "maximum number of previews in the cluster (default: 20)",
      parseWholeNumber,
    )
    .option("--max-tasks <count>", "maximum number of tasks per preview (default: 20)", parseWholeNumber)
    .option("--memory <size>", "memory limit per preview task (default: 1g)", parseSize)
    .option("--cpus <number>", "CPU limit per preview task (default: 1)", parseCpus)
    .option(
      "--max-lifetime <duration>",
      "maximum lifetime after a preview's last deployment (default: 30d)",
      parseDuration,
    )
    .option("--reserve <prefix>", "allow deployers to create only previews under this stack prefix", collect)
    .option("--unreserve <prefix>", "undo --reserve", collect)
    .option(
      "--allow-copy <prefix=stack>",
      "allow previews with this prefix to be seeded from the stack's backups",
      collect,
    )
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
          AllowCopies: o.allowCopy?.map(parseCopyRule),
          DenyCopies: o.denyCopy?.map(parseCopyRule),
        };
        const { client } = previewClusterContext(context);
        const current = Object.values(body).some((value) => value !== undefined)
          ? await client.call("POST /creel/preview-settings", { body })
          : await client.call("GET /creel/preview-settings");
        printReport(context, o, current, settingsLines(current));
      }),
    );
  examples(
    command,
    "creel preview settings",
    "creel preview settings --max-previews 10 --memory 512m",
    "creel preview settings --allow-copy notes-preview=notes-staging",
  );
}

function parseCopyRule(text: string): PreviewSettings["Copies"][number] {
  const [Prefix, Stack, ...rest] = text.split("=");
  if (Prefix && Stack && rest.length === 0) return { Prefix, Stack };
  throw invalid(`"${text}" is not PREFIX=STACK, such as notes-preview=notes-staging`);
}

function settingsLines(current: PreviewSettings): string[] {
  const list = (texts: string[]) => texts.join(", ") || "none";
  return [
    `Previews:   at most ${current.MaxPreviews}, each with at most ${current.MaxTasks} tasks`,
    `Each task:  at most ${binarySize(current.MemoryBytes)} of memory and ${current.NanoCPUs / 1e9} CPU`,
    `Lifetime:   at most ${humanDuration(current.MaxLifetime / 1e6).toLowerCase()} after the last deployment`,
    `Reserved:   ${list(current.Reserved)}`,
    `Copies:     ${list(current.Copies.map(({ Prefix, Stack }) => `${Prefix}=${Stack}`))}`,
  ];
}
