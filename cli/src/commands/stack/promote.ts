// `creel stack promote`, for canaries. The promotion of images between environments is in up/promote.ts.
import { conflict, invalid } from "@creel/shared/errors";
import { type Command, Option } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { parseShare } from "../../options/share.ts";
import { parseWholeNumber } from "../../options/values.ts";
import { waitOptions } from "../service/wait.ts";
import { author } from "./author.ts";
import { type FileOptions, projectOf, projectOptions } from "./files.ts";
import { followDeployment } from "./follow.ts";
import { STACK_HELP } from "./history.ts";
import { type Outcome, type ReportOptions, reportOptions } from "./report/outcome.ts";
import { withReport } from "./report/report.ts";

const OTHER_PROMOTION = "To promote images between environments: creel up -e production --from staging";

type PromoteOptions = FileOptions & ReportOptions & { to?: number; deployment?: number; from?: string };

/** `creel stack promote` */
export function promote(command: Command, bind: Bind): void {
  command
    .argument("[stack]", STACK_HELP)
    .option(
      "--to <share>",
      "only change the canary's share of the visitors, such as 50%; the deployment stays incomplete",
      parseShare,
    )
    .option("--deployment <number>", "fail unless the canary is this deployment", parseWholeNumber)
    .addOption(new Option("--from <environment>").hideHelp());
  reportOptions(waitOptions(projectOptions(command), "stop waiting after this long without a manager"))
    .addHelpText("after", `\nIt completes a deployment of creel up --canary.\n${OTHER_PROMOTION}`)
    .action(
      bind((given: Context, stack: string | undefined, options: PromoteOptions) =>
        withReport(given, options, (context, o) => promoteCanary(context, stack, o)),
      ),
    );
  examples(
    command,
    "creel stack promote --to 50%",
    "creel stack promote",
    "creel stack promote -e production",
  );
}

async function promoteCanary(
  context: Context,
  stack: string | undefined,
  o: PromoteOptions & { outcome: Outcome },
): Promise<void> {
  if (o.from !== undefined) throw invalid(`this command promotes a canary. ${OTHER_PROMOTION}`);
  if (stack?.endsWith("%")) throw invalid(`${stack} is not a stack: to change the share, use --to ${stack}`);
  const name = await projectOf(context, { ...o, project: stack ?? o.project });
  o.outcome.stack = name;
  const deployment = await context.client.call("POST /creel/stacks/:name/promote", {
    params: { name },
    body: { Percent: o.to, Number: o.deployment, Author: author() },
  });
  o.outcome.deployment = deployment;
  if (deployment.State === "completed") {
    o.outcome.isUnchanged = true;
    context.print(`Deployment ${deployment.Number} of stack ${name} is already promoted and complete`);
    return;
  }
  const visitors =
    o.to === undefined || deployment.Canary?.State === "promoted"
      ? "all visitors"
      : `${o.to}% of the visitors`;
  context.print(`Promoting deployment ${deployment.Number} of stack ${name} to ${visitors}`);
  await followDeployment(context, deployment, o);
  const error = o.outcome.deployment.Canary?.ShareError;
  if (error) throw conflict(error);
}
