// `--dry-run` of the commands that remove a stack or roll it back.
import type { RemovalPlan } from "@creel/shared/api/procedures";
import type { StackPlan } from "@creel/shared/api/stacks";
import { lossLines, refuseLosses } from "@creel/shared/losses";
import type { Context } from "../../context.ts";
import { type JsonOptions, printReport } from "../../output/report.ts";
import { showPlan } from "../plan/planned.ts";
import { plannedLine } from "./changes.ts";
import { fetchStackObjects } from "./objects.ts";

/** An object that a command would remove. */
export interface RemovalEntry {
  Kind: "service" | "network" | "secret" | "config" | "volume" | "preview";
  Name: string;
  Stack: string;
  Node?: string;
}

/** Lists the objects that would be removed with a stack, including the volumes in `plan`. */
export async function objectsToRemove(
  context: Context,
  Stack: string,
  plan?: RemovalPlan,
): Promise<RemovalEntry[]> {
  const { services, networks, secrets, configs } = await fetchStackObjects(context.client, Stack);
  for (const warning of plan?.Warnings ?? []) context.warn(warning);
  const entry = (Kind: RemovalEntry["Kind"], { Name }: { Name: string }): RemovalEntry => ({
    Kind,
    Name,
    Stack,
  });
  return [
    ...services.map(({ Spec }) => entry("service", Spec)),
    ...networks.map((network) => entry("network", network)),
    ...secrets.map(({ Spec }) => entry("secret", Spec)),
    ...configs.map(({ Spec }) => entry("config", Spec)),
    ...(plan?.Volumes ?? []).map((volume) => ({ ...entry("volume", volume), Node: volume.Node })),
  ];
}

/** Prints what a command would remove. */
export function showRemoval(context: Context, Remove: RemovalEntry[], o: JsonOptions): void {
  const lines = Remove.map(({ Kind, Name, Node }) => {
    if (Kind === "preview") return `Would remove preview ${Name}, including its volumes and images`;
    return `Would remove ${Kind} ${Name}${Node ? ` on ${Node}` : ""}`;
  });
  printReport(context, o, { Remove }, lines.length > 0 ? lines : ["Nothing would change."]);
}

/** Prints what a rollback would change. */
export function showRollback(context: Context, plan: StackPlan, o: JsonOptions): void {
  const changes = plan.Changes.map((change) => `  ${plannedLine(change)}`);
  const { To, ChangedValues = [] } = plan.Rollback ?? {};
  const before = [
    ...(To ? [`Target: deployment ${To}`, ""] : []),
    ...(ChangedValues.length > 0
      ? [`Changed since, so it needs --values: ${ChangedValues.join(", ")}`, ""]
      : []),
    ...(plan.Losses ? ["Losses:", ...lossLines(plan.Losses), ""] : []),
    ...(changes.length > 0 ? ["Changes:", ...changes, ""] : []),
  ];
  showPlan(context, plan, o, { before, changes: changes.length > 0 });
  refuseLosses(plan.Losses ?? []);
}
