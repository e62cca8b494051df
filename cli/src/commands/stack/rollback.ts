// `creel stack rollback`

import type { DeployResponse, RollbackBody } from "@creel/shared/api/stacks";
import { invalid } from "@creel/shared/errors";
import { type Command, Option } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { Exit, hasStatus } from "../../error.ts";
import { type DryRunOptions, dryRunOption } from "../../options/dry-run.ts";
import { prompt } from "../../prompt.ts";
import { requireSupportedRelease } from "../../rest/release.ts";
import { waitOptions } from "../service/wait.ts";
import { author } from "./author.ts";
import { changeLine } from "./changes.ts";
import { showRollback } from "./dry-run.ts";
import { type FileOptions, projectOptions } from "./files.ts";
import { followCancellation, followDeployment } from "./follow.ts";
import { STACK_HELP, stackAndNumber } from "./history.ts";
import { acceptLossOption, type LossOptions } from "./losses.ts";
import { probationOption } from "./probation-option.ts";
import { type Outcome, type ReportOptions, reportOptions } from "./report/outcome.ts";
import { withReport } from "./report/report.ts";

const CONFLICT = 409;
const ANSWERS = ["keep", "restore"] as const;

type RollbackOptions = FileOptions &
  ReportOptions &
  LossOptions & { skipJobs?: boolean; probation?: number; values?: RollbackBody["Values"] };

/** `creel stack rollback` */
export function rollback(command: Command, bind: Bind): void {
  reportOptions(waitOptions(projectOptions(command), "fail after this long without progress (default: 5m)"))
    .argument("[stack]", STACK_HELP)
    .argument("[number]", "deployment to roll back to (default: the previous successful one)")
    .addOption(probationOption())
    .option("--skip-jobs", "do not rerun jobs, such as an old migration that would fail on newer data")
    .addOption(
      new Option(
        "--values <choice>",
        "keep or restore the secrets and variables that have changed since",
      ).choices(ANSWERS),
    )
    .addOption(acceptLossOption())
    .action(
      bind(
        (
          given: Context,
          first: string | undefined,
          second: string | undefined,
          options: RollbackOptions & DryRunOptions,
        ) => {
          const target = (context: Context) => stackAndNumber(context, first, second, options);
          return options.dryRun
            ? target(given).then((found) => planRollback(given, found, options))
            : withReport(given, options, async (context, o) => rollBack(context, await target(context), o));
        },
      ),
    );
  dryRunOption(command);
  examples(
    command,
    "creel stack rollback",
    "creel stack rollback shop 3",
    "creel stack rollback --values keep",
  );
}

function choicesOf(number: number | undefined, o: RollbackOptions): RollbackBody {
  return { To: number, SkipJobs: o.skipJobs, Values: o.values, AcceptLosses: o.acceptLoss };
}

/** Starts the rollback. If it is refused because values have changed, asks in a terminal what to do with them. */
async function start(context: Context, name: string, body: RollbackBody): Promise<DeployResponse> {
  const request = { params: { name }, body };
  try {
    return await context.client.call("POST /creel/stacks/:name/rollback", request);
  } catch (error) {
    if (!hasStatus(error, CONFLICT) || body.Values || !process.stdin.isTTY || !process.stderr.isTTY)
      throw error;
    const { Rollback } = await context.client.call("POST /creel/stacks/:name/rollback/plan", request);
    if (!Rollback?.ChangedValues.length) throw error;
    context.warn(
      `These values have changed since deployment ${Rollback.To}: ${Rollback.ChangedValues.join(", ")}`,
    );
    const answer = (await prompt("Keep today's values, or restore the old ones? [keep/restore] "))
      .trim()
      .toLowerCase();
    const Values = ANSWERS.find((each) => answer !== "" && each.startsWith(answer));
    if (Values) return await start(context, name, { ...body, To: Rollback.To, Values });
    context.warn("Nothing was rolled back.");
    throw new Exit(1);
  }
}

async function planRollback(
  context: Context,
  { name, number }: { name: string; number: number | undefined },
  o: RollbackOptions,
): Promise<void> {
  const request = { params: { name }, body: choicesOf(number, o) };
  showRollback(context, await context.client.call("POST /creel/stacks/:name/rollback/plan", request), o);
}

async function rollBack(
  context: Context,
  { name, number }: { name: string; number: number | undefined },
  o: RollbackOptions & { outcome: Outcome },
): Promise<void> {
  o.outcome.stack = name;
  if (o.values === "keep") await requireSupportedRelease(context.client);
  const { Deployment, New, Rollback, Warnings } = await start(context, name, {
    ...choicesOf(number, o),
    Timeout: o.timeout,
    Probation: o.probation,
    Author: author(),
  });
  if (!New && Deployment.Cancelled) {
    // no deployment is made: the earlier one has run all the time
    o.outcome.isUnchanged = true;
    context.print(`Rolling back the canary of stack ${name}, deployment ${Deployment.Number}`);
    for (const warning of Warnings) context.warn(warning);
    return await followCancellation(context, Deployment, o);
  }
  o.outcome.deployment = Deployment;
  o.outcome.rollback = Rollback;
  o.outcome.isUnchanged = !New && Deployment.State === "completed";
  // The deployment's own warnings are printed with its progress.
  const later = New && !o.detach ? Deployment.Warnings : [];
  for (const warning of Warnings) if (!later.includes(warning)) context.warn(warning);
  const failIfAvoided = (): void => {
    const losses = [...new Set(Rollback?.Avoided.map(({ Name }) => Name))];
    if (losses.length > 0)
      throw invalid(`nothing was rolled back, because these losses are not accepted: ${losses.join(", ")}`);
  };
  if (o.outcome.isUnchanged) failIfAvoided();
  context.print(
    New
      ? `Rolling back stack ${name} to deployment ${Deployment.RollbackTo}`
      : `Nothing to change in stack ${name}`,
  );
  for (const change of New ? Deployment.Changes : []) context.print(changeLine(change));
  if (o.outcome.isUnchanged) return;
  await followDeployment(context, Deployment, o);
  // A rollback after a failed deployment is recorded even if it has no changes.
  const { Changes, Skipped } = o.outcome.deployment;
  if (Changes.length === 0 && Skipped) failIfAvoided();
}
