import type { PlannedRequest } from "@creel/shared/api/plan";
import type { Bind, DefineCommand } from "../../command.ts";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import { Client, type Query } from "../../rest/client.ts";
import { planLines } from "./show.ts";

/** Exit status if some tasks cannot be placed. */
const DOES_NOT_FIT_STATUS = 2;
/** Options for waiting, which a plan does not do. */
const HIDDEN_OPTIONS = new Set(["--detach", "--wait", "--timeout", "--quiet"]);

/** A client that sends read requests, and records changes instead of sending them. */
class PlanningClient extends Client {
  readonly requests: PlannedRequest[] = [];

  /** Plans take no headers, and another client would make the change. */
  override with(): Client {
    return this;
  }
  override async post<T>(path: string, query?: Query, body?: unknown): Promise<T> {
    return this.#record({ Method: "POST", Path: path, Query: stringValues(query), Body: body }) as T;
  }
  override async delete<T>(path: string, query?: Query): Promise<T> {
    return this.#record({ Method: "DELETE", Path: path, Query: stringValues(query) }) as T;
  }

  #record(request: PlannedRequest): unknown {
    this.requests.push(request);
    return { ID: "", Id: "" };
  }
}

function stringValues(query: Query = {}): Record<string, string> {
  const given = Object.entries(query).filter(([, value]) => value !== undefined);
  return Object.fromEntries(given.map(([name, value]) => [name, String(value)]));
}

/** Turns a command that changes services or nodes into one that shows what the change would do. */
export function planOnly(describe: DefineCommand): DefineCommand {
  return (command, bind) => {
    const plan: Bind = (action) =>
      bind(async (context, ...args) => {
        const client = new PlanningClient(context.client.host);
        await action({ ...context, client, planning: true, print: () => {} }, ...args);
        await showPlan(context, client.requests, command.opts<{ json?: boolean }>());
      });
    describe(command, plan);
    for (const option of command.options) if (HIDDEN_OPTIONS.has(option.long ?? "")) option.hideHelp();
    command.option("--json", "print the plan as JSON");
  };
}

async function showPlan(
  { client, print, warn }: Context,
  requests: PlannedRequest[],
  o: { json?: boolean },
): Promise<void> {
  const plan = await client.call("POST /creel/plan", { body: { Requests: requests } });
  for (const warning of plan.Warnings) warn(warning);
  if (o.json) print(JSON.stringify(plan, undefined, 2));
  else for (const line of planLines(plan)) print(line);
  if (!plan.Fits) throw new Exit(DOES_NOT_FIT_STATUS);
}
