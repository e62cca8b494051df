import type { PlanResponse, ServicePlan } from "@creel/shared/api/plan";
import { plural } from "../../output/format.ts";
import { terminalWidth } from "../../output/style.ts";
import { formatTable } from "../../output/text-table.ts";

/** Above this number, the kept tasks of a service are counted but not listed. */
const MAX_KEPT_SHOWN = 20;
const ACTION_TEXTS: Record<string, string> = {
  create: "created",
  keep: "kept",
  replace: "replaced",
  move: "moved",
  stop: "stopped",
  wait: "unschedulable",
};
const CHANGE_TEXTS: Record<string, string> = {
  create: "is created",
  update: "is updated",
  remove: "is removed",
  none: "is rescheduled",
};

/** Formats a plan: a table for each service, then whether all tasks fit. */
export function planLines(plan: PlanResponse, hasOtherChanges = false): string[] {
  const lines = plan.Services.flatMap((service) => [...serviceLines(service), ""]);
  if (plan.Services.length === 0 && !hasOtherChanges) lines.push("No services or tasks would change.", "");
  const routes = plan.Routes?.map(
    ({ ID, ServiceName, Change }) => `Route ${ID} of ${ServiceName} ${CHANGE_TEXTS[Change]}`,
  );
  if (routes) lines.push(routes.join("\n"), "");
  if (plan.Truncated) lines.push("The task list is truncated: see the counts for totals.", "");
  lines.push(`Fits: ${plan.Fits ? "yes" : "no"}`);
  if (plan.Fits || plan.WithoutANode.Losses.length > 0) lines.push(...nodeFailureLines(plan.WithoutANode));
  if (!plan.Complete)
    lines.push("The plan is incomplete: the change takes longer than the simulated period.");
  return lines;
}

function serviceLines({ Name, Change, Counts, Tasks }: ServicePlan): string[] {
  const counts = Object.entries(ACTION_TEXTS).filter(([action]) => Counts[action]);
  const countsText = counts.map(([action, word]) => `${Counts[action]} ${word}`).join(", ") || "no tasks";
  const head = `Service ${Name} ${CHANGE_TEXTS[Change] ?? Change}: ${countsText}`;
  const listed = Tasks.filter(({ Action }) => Action !== "keep" || (Counts.keep ?? 0) <= MAX_KEPT_SHOWN);
  if (listed.length === 0) return [head];
  const rows = listed.map((task) => [
    `${Name}.${task.Slot ?? (task.Node ?? task.From)?.Hostname ?? ""}`,
    task.Action,
    task.Node?.Hostname ?? "",
    task.From?.Hostname ?? "",
    task.Reason ?? "",
  ]);
  const all = [["TASK", "ACTION", "NODE", "FROM", "REASON"], ...rows];
  const used = all[0]!.map((_, i) => rows.some((row) => row[i] !== ""));
  const width = terminalWidth();
  const text = formatTable(
    all.map((row) => row.filter((_, i) => used[i])),
    { width: width && width - 2 },
  );
  return [head, ...text.split("\n").map((line) => `  ${line}`)];
}

function nodeFailureLines({ Checked, Nodes, Losses }: PlanResponse["WithoutANode"]): string[] {
  const checkedText = Checked < Nodes ? ` (checked the ${Checked} most loaded of ${Nodes} nodes)` : "";
  if (Losses.length === 0) return [`Fits if any one node fails: yes${checkedText}`];
  const losses = Losses.flatMap(({ Node, Unplaced }) =>
    Unplaced.map(
      ({ ServiceName, Tasks, Reason }) =>
        `  without ${Node.Hostname}: cannot schedule ${plural(Tasks, "task")} of ${ServiceName}: ${Reason}`,
    ),
  );
  return [`Fits if any one node fails: no${checkedText}`, ...losses];
}
