import type { Commit, Deployment } from "@creel/shared/api/stacks";
import { commitText, shortCommit } from "@creel/shared/commit";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { ago } from "../../output/format.ts";
import { formatList, type ListOptions, listOptions } from "../../output/listing.ts";
import { type WaitOptions, waitOptions } from "../service/wait.ts";
import { author } from "./author.ts";
import { changeLine, plannedLine } from "./changes.ts";
import { type FileOptions, projectOf, projectOptions } from "./files.ts";
import { failureLines, followCancellation, followDeployment } from "./follow.ts";
import { probationOption } from "./probation-option.ts";

const STACK = "default: that of the compose file in this folder";
/** Of so many changes, the list has the details. */
const MAX_LISTED = 3;
const MAX_SUBJECT = 50;

/** `creel stack history` */
export function history(command: Command, bind: Bind): void {
  listOptions(projectOptions(command.argument("[stack]", STACK)), { quiet: "print only the numbers" }).action(
    bind(async (context: Context, given: string | undefined, o: FileOptions & ListOptions) => {
      const stack = await projectOf(context, { ...o, project: given ?? o.project });
      const found = await context.client.call("GET /creel/deployments", { query: { stack } });
      if (found.length === 0) throw invalid(`stack ${stack} has no deployments: they are those of creel up`);
      const view = {
        fields: {
          Number: (each: Deployment) => each.Number,
          State: (each: Deployment) => (each.Cancelled ? "cancelled" : each.State),
          Created: (each: Deployment) => ago(each.CreatedAt),
          CreatedAt: (each: Deployment) => each.CreatedAt,
          Author: (each: Deployment) => each.Author,
          Commit: ({ Commit }: Deployment) => (Commit ? commitCell(Commit, o.trunc !== false) : ""),
          Changes: (each: Deployment) => summaryOf(each, o.trunc !== false),
          Error: (each: Deployment) => each.Error ?? "",
        },
        columns: [
          "Number",
          "State",
          "Created",
          "Author",
          "Changes",
          ...(found.some(({ Commit }) => Commit) ? ["Commit"] : []),
        ],
        quiet: "Number",
      };
      for (const line of await formatList(found, view, o)) context.print(line);
    }),
  );
  examples(command, "creel stack history", "creel stack history --no-trunc shop");
}

function commitCell(commit: Commit, isShort: boolean): string {
  const letters = [...commit.Subject];
  const isCut = isShort && letters.length > MAX_SUBJECT;
  return `${shortCommit(commit)} ${isCut ? `${letters.slice(0, MAX_SUBJECT - 1).join("")}…` : commit.Subject}`;
}

function summaryOf({ Stack, Changes, RollbackTo }: Deployment, isShort: boolean): string {
  const start = RollbackTo ? [`rollback to ${RollbackTo}`] : [];
  if (!isShort) return [...start, ...Changes.map(plannedLine)].join("; ") || "none";
  const short = (text: string) =>
    text.replaceAll(`${Stack}_`, "").replace(/^(image) .*|^[A-Z].*\.(?=[A-Z]\w+$)/, "$1");
  const services = Changes.filter(({ Kind }) => Kind === "service");
  const texts = (services.length > 0 ? services : Changes).map(
    ({ Name, Action, Details, Keys = Details }) =>
      `${short(Name)} (${Action === "update" ? Keys.map(short).join(", ") : `${Action}d`})`,
  );
  const more = texts.length > MAX_LISTED ? [`${texts.length - MAX_LISTED} more`] : [];
  return [...start, ...texts.slice(0, MAX_LISTED), ...more].join(", ") || "none";
}

/** Reads the arguments `[stack] [number]`. */
async function stackAndNumber(
  context: Context,
  first: string | undefined,
  second: string | undefined,
  o: FileOptions,
): Promise<{ name: string; number: number | undefined }> {
  const [given, number] =
    second === undefined && /^\d+$/.test(first ?? "") ? [undefined, first] : [first, second];
  if (number !== undefined && !/^[1-9]\d{0,9}$/.test(number))
    throw invalid(`"${number}" is not the number of a deployment: see creel stack history`);
  const name = await projectOf(context, { ...o, project: given ?? o.project });
  return { name, number: number ? Number(number) : undefined };
}

/** `creel stack cancel` */
export function cancel(command: Command, bind: Bind): void {
  waitOptions(projectOptions(command))
    .argument("[stack]", STACK)
    .argument("[number]", "the deployment to cancel (default: all that are under way or queued)")
    .option("--kill-jobs", "also stop its running jobs; a migration may be left half done")
    .action(
      bind(
        async (
          context: Context,
          first: string | undefined,
          second: string | undefined,
          o: FileOptions & WaitOptions & { killJobs?: boolean },
        ) => {
          const { name, number } = await stackAndNumber(context, first, second, o);
          const { Deployments, Warnings } = await context.client.call("POST /creel/stacks/:name/cancel", {
            params: { name },
            body: { Number: number, KillJobs: o.killJobs, Author: author() },
          });
          for (const warning of Warnings) context.warn(warning);
          for (const deployment of Deployments.toReversed()) await followCancellation(context, deployment, o);
        },
      ),
    );
  examples(command, "creel stack cancel", "creel stack cancel --kill-jobs shop 7");
}

/** `creel stack rollback` */
export function rollback(command: Command, bind: Bind): void {
  waitOptions(projectOptions(command), "give up after this time without progress (default: 5m)")
    .argument("[stack]", STACK)
    .argument(
      "[number]",
      "the deployment to restore (default: the last completed one before the current one)",
    )
    .addOption(probationOption())
    .option("--skip-jobs", "leave jobs as they are, such as a migration that cannot run on newer data")
    .action(
      bind(
        async (
          context: Context,
          first: string | undefined,
          second: string | undefined,
          o: FileOptions & WaitOptions & { skipJobs?: boolean; probation?: number },
        ) => {
          const { name, number } = await stackAndNumber(context, first, second, o);
          const body = {
            To: number,
            SkipJobs: o.skipJobs,
            Timeout: o.timeout,
            Probation: o.probation,
            Author: author(),
          };
          const { Deployment, New, Warnings } = await context.client.call(
            "POST /creel/stacks/:name/rollback",
            { params: { name }, body },
          );
          for (const warning of Warnings) context.warn(warning);
          context.print(
            New
              ? `Restoring deployment ${Deployment.RollbackTo} of stack ${name}`
              : `Nothing to change in stack ${name}`,
          );
          for (const change of New ? Deployment.Changes : []) context.print(changeLine(change));
          if (New || Deployment.State !== "completed") await followDeployment(context, Deployment, o);
        },
      ),
    );
  examples(command, "creel stack rollback", "creel stack rollback shop 3");
}

/** `creel why stack` */
export function whyStack(command: Command, bind: Bind): void {
  projectOptions(command.argument("[stack]", STACK))
    .option("--json", "print its last deployment as JSON")
    .action(
      bind(async (context: Context, given: string | undefined, o: FileOptions & { json?: boolean }) => {
        const stack = await projectOf(context, { ...o, project: given ?? o.project });
        if (!(await explainStack(context, stack, o)))
          throw invalid(`stack ${stack} has no deployments: for one of its services, use creel why service`);
      }),
    );
  examples(command, "creel why stack", "creel why stack shop");
}

/** Prints the state of a stack's last deployment; false if it has none. */
export async function explainStack(context: Context, stack: string, o: { json?: boolean }): Promise<boolean> {
  const all = await context.client.call("GET /creel/deployments", { query: { stack } });
  const last = all.find(({ EndedAt }) => !EndedAt) ?? all.at(0);
  if (!last) return false;
  for (const line of o.json ? [JSON.stringify(last, undefined, 2)] : await explain(context, last))
    context.print(line);
  return true;
}

async function explain(context: Context, deployment: Deployment): Promise<string[]> {
  const { Stack, Number: number, State, Behind, Steps, Author, Commit, CreatedAt } = deployment;
  const head = `${Stack}: deployment ${number}${Author && ` by ${Author}`}${Commit ? ` (${commitText(Commit)})` : ""}, ${ago(CreatedAt).toLowerCase()}`;
  if (State === "failed")
    return [`${head}, has failed`, ...(await failureLines(context, deployment)).slice(1)];
  if (State === "completed")
    return [`${head}, is complete`, ...deployment.Changes.map((change) => `  ${plannedLine(change)}`)];
  if (deployment.Waiting) return [`${head}, waits: ${deployment.Waiting}`];
  if (Behind) return [`${head}, waits for deployment ${Behind} to end`];
  const open = Steps.filter((step) => step.State !== "done");
  const isOpen = (name: string) => open.some(({ Service }) => Service === name);
  const lines = open.map(({ Service, State, DependsOn, Error: error }) =>
    State === "waiting"
      ? `${Service} waits for ${DependsOn.filter(isOpen).join(", ")}`
      : `${Service} ${error ?? `is being deployed: see creel why service ${Service}`}`,
  );
  return [`${head}, is under way`, ...lines.map((line) => `  ${line}`)];
}
