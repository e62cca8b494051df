import type { Preview } from "@creel/shared/api/previews";
import { shortCommit } from "@creel/shared/commit";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { type Context, forEachName } from "../../context.ts";
import { allPreviews } from "../../environments/file.ts";
import { humanDuration } from "../../output/format.ts";
import { formatList, type ListOptions, type ListView, listOptions } from "../../output/listing.ts";
import { contextOf } from "../stack/environment.ts";
import { removePreview } from "../stack/preview.ts";
import { stackOf } from "./names.ts";

const since = (time: string): number => Date.now() - Date.parse(time);

const view: ListView<Preview> = {
  quiet: "Name",
  fields: {
    Name: ({ Name }) => Name,
    Project: ({ Project }) => Project,
    Stack: ({ Stack }) => Stack,
    State: ({ State, Remains }) =>
      Remains.length > 0
        ? `${State} from ${Remains.map(({ Node, Down }) => (Down ? `${Node} (down)` : Node)).join(", ")}`
        : State,
    Address: ({ Addresses }) => Addresses[0] ?? "-",
    Commit: ({ Commit }) => (Commit ? shortCommit(Commit) : "-"),
    Age: ({ CreatedAt }) => humanDuration(since(CreatedAt)),
    Expires: ({ State, ExpiresAt }) =>
      State === "removing" ? "-" : `in ${humanDuration(-since(ExpiresAt)).toLowerCase()}`,
  },
  columns: ["Name", "Stack", "State", "Address", "Commit", "Age", "Expires"],
};

/** Switches to the cluster that runs the project's previews, unless the command line selects a cluster or environment. */
export function previewClusterContext(context: Context): Context {
  const { host, context: chosen } = context.globalOptions;
  const previews =
    context.environment || host !== undefined || chosen !== undefined
      ? undefined
      : allPreviews(process.cwd());
  return previews ? contextOf(previews, context) : context;
}

/** `creel preview ls` */
export function ls(command: Command, bind: Bind): void {
  listOptions(command, { quiet: "print only names" })
    .option("-a, --all", "include the previews of other projects")
    .option("--json", "print one JSON array with all fields")
    .action(
      bind(async (context: Context, o: ListOptions & { all?: boolean; json?: boolean }) => {
        const projectPrefix = o.all ? undefined : allPreviews(process.cwd())?.stack;
        const all = await previewClusterContext(context).client.call("GET /creel/previews");
        const found = all.filter(
          ({ Prefix }) => projectPrefix === undefined || projectPrefix === `${Prefix}-`,
        );
        for (const line of o.json ? [JSON.stringify(found)] : await formatList(found, view, o))
          context.print(line);
      }),
    );
  examples(command, "creel preview ls", "creel preview ls --json");
}

/** `creel preview rm` */
export function rm(command: Command, bind: Bind): void {
  command
    .argument("<stack...>", "stack names, or preview names of the current project")
    .option("-d, --detach", "do not wait for the removal to finish")
    .action(
      bind(async (given: Context, stacks: string[], o: { detach?: boolean }) => {
        const context = previewClusterContext(given);
        const all = await context.client.call("GET /creel/previews");
        await forEachName(context, stacks, async (name) => {
          // Read creel.yaml only for a preview name; a stack name does not need it.
          const projectPrefix = all.some(({ Name }) => Name === name)
            ? allPreviews(process.cwd())?.stack
            : undefined;
          if ((await removePreview(context, stackOf(all, projectPrefix, name), o)) !== "absent") return name;
          throw invalid(`no such preview: ${name}; see creel preview ls`);
        });
      }),
    );
  examples(command, "creel preview rm pr-12", "creel preview rm $(creel preview ls -q)");
}
