// Generic dry runs: a command runs with a client that records its writes, and the manager then simulates them.

import type { PlannedRequest, PlanResponse } from "@creel/shared/api/plan";
import type { ResolvedCall } from "@creel/shared/client/calls";
import type { DefineCommand } from "../../command.ts";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import { type DryRunOptions, dryRunOption } from "../../options/dry-run.ts";
import { ineffectiveLines } from "../../output/policy.ts";
import { Client, type Query } from "../../rest/client.ts";
import { planLines } from "./show.ts";

/** Exit status if some tasks cannot be placed. */
const DOES_NOT_FIT_STATUS = 2;
/** Options that have no effect on a plan. */
const HIDDEN_OPTIONS = new Set([
  "--detach",
  "--wait",
  "--timeout",
  "--quiet",
  "--balancer-wait",
  "--verbose",
  "--dry-run",
]);

/** A client that sends read requests, and records changes instead of sending them. */
class PlanningClient extends Client {
  readonly requests: PlannedRequest[] = [];

  /** Ignores extra headers: plans do not use them, and a derived client would really send the writes. */
  override with(): Client {
    return this;
  }
  override async send(request: ResolvedCall): Promise<unknown> {
    const { method: Method, path: Path, query, body: Body } = request;
    if (Method === "GET") return super.send(request);
    this.requests.push({
      Method: Method as PlannedRequest["Method"],
      Path,
      Query: stringValues(query),
      Body,
    });
    return { ID: "", Id: "" };
  }
}

function stringValues(query: Query = {}): Record<string, string> {
  const given = Object.entries(query).filter(([, value]) => value !== undefined);
  return Object.fromEntries(given.map(([name, value]) => [name, String(value)]));
}

/** Adds `--dry-run` to a command that changes services or nodes. Its requests are then simulated instead of sent. */
export function withDryRun(define: DefineCommand): DefineCommand {
  return (command, bind) => {
    define(command, (action) =>
      bind((context, ...args) => {
        const o = command.opts<DryRunOptions>();
        return o.dryRun
          ? planRequests(context, (dryRun) => action(dryRun, ...args), o)
          : action(context, ...args);
      }),
    );
    dryRunOption(command);
  };
}

/** Defines `creel plan COMMAND` from a command with `--dry-run`, which is then always on. */
export function planOnly(define: DefineCommand): DefineCommand {
  return (command, bind) => {
    command.hook("preAction", () => void command.setOptionValue("dryRun", true));
    define(command, bind);
    for (const option of command.options) {
      if (HIDDEN_OPTIONS.has(option.long ?? "")) option.hideHelp();
      if (option.long === "--json") option.description = "print the plan as JSON";
    }
  };
}

/** Shows what the requests of `action` would do. */
async function planRequests(
  context: Context,
  action: (dryRun: Context) => Promise<void> | void,
  o: { json?: boolean },
): Promise<void> {
  const client = new PlanningClient(context.client.host);
  await action({ ...context, client, isDryRun: true, print: () => {} });
  showPlan(
    context,
    await context.client.call("POST /creel/plan", { body: { Requests: client.requests } }),
    o,
  );
}

/** Prints the `before` lines and then the plan. `changes`: whether `before` already lists changes. */
export function showPlan(
  { print, warn }: Context,
  plan: PlanResponse & { Ineffective?: string[] },
  o: { json?: boolean },
  { before = [] as string[], changes = false } = {},
): void {
  for (const warning of new Set(plan.Warnings).difference(new Set(plan.Ineffective))) warn(warning);
  if (o.json) print(JSON.stringify(plan, undefined, 2));
  else for (const line of [...before, ...planLines(plan, changes)]) print(line);
  for (const line of ineffectiveLines(plan.Ineffective)) warn(line);
  if (!plan.Fits) throw new Exit(DOES_NOT_FIT_STATUS);
}
