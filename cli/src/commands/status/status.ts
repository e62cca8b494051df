import type { ClusterStatus, Problem, Risk, Severity, Tally } from "@creel/shared/api/status";
import { printable } from "@creel/shared/client/printable";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import { canaryLines } from "../../output/canary.ts";
import { plural, wholeSeconds } from "../../output/format.ts";
import { paint } from "../../output/style.ts";

/** Further problems are only counted, unless `--all` is given. */
const MAX_SHOWN = 10;

/** The symbol and colour for each severity. */
export const MARKS: Record<Severity, [string, "red" | "yellow" | "dim"]> = {
  critical: ["✗", "red"],
  warning: ["!", "yellow"],
  pending: ["…", "dim"],
};

const ACCEPT_HINT =
  "If a risk is deliberate: creel swarm update --accept-risk KIND, or the service's label creel.accept-risks=KIND";

/** `creel status` */
export function status(command: Command, bind: Bind): void {
  command
    .option("-a, --all", `show more than the first ${MAX_SHOWN} problems`)
    .option("--json", "print the status as JSON")
    .addHelpText(
      "after",
      "\nExits with code 1 if the cluster has problems, or its state is unknown. Risks do not affect the exit code.",
    )
    .action(
      bind(async ({ client, print }: Context, o: { all?: boolean; json?: boolean }) => {
        const found = await client.call("GET /creel/status");
        if (o.json) print(JSON.stringify(found, undefined, 2));
        else for (const line of statusLines(found, o.all ? Number.POSITIVE_INFINITY : MAX_SHOWN)) print(line);
        if (!found.Healthy) throw new Exit(1);
      }),
    );
  examples(command, "creel status", "creel status --json");
}

function statusLines(found: ClusterStatus, limit: number): string[] {
  const { Problems, Risks, Canaries = [] } = found;
  const more = Problems.length > limit ? [`and ${Problems.length - limit} more: see creel status --all`] : [];
  return [
    `${paint(found.Healthy ? "green" : "red", describeHealth(found))}: ${describeCounts(found)}`,
    ...describeAge(found),
    ...Problems.slice(0, limit).flatMap(problemLines),
    ...more,
    ...Canaries.flatMap((each) => ["", ...canaryLines(each.Stack, each.Number, each)]),
    ...(Risks.length > 0 ? ["", "Risks:", ...Risks.flatMap(riskLines), paint("dim", ACCEPT_HINT)] : []),
  ];
}

export function riskLines({ Kind, Summary, Advice }: Risk): string[] {
  return [
    `${paint("yellow", "·")} ${printable(Summary)}`,
    `    ${printable(Advice)} ${paint("dim", `[${printable(Kind)}]`)}`,
  ];
}

/** "All is well", or "2 problems". */
export function describeHealth({ Healthy, Problems }: ClusterStatus): string {
  const count = Problems.filter(({ Severity }) => Severity !== "pending").length;
  if (count > 0) return plural(count, "problem");
  if (!Healthy) return "Not known yet";
  return Problems.length === 0 ? "All is well" : "No problems so far";
}

/** A line that says how old the state is, unless a leader has confirmed it. */
export function describeAge({ Unconfirmed }: ClusterStatus): string[] {
  if (!Unconfirmed) return [];
  const { Manager, AsOf } = Unconfirmed;
  return [`No leader confirms this state: it is what ${printable(Manager)} knew at ${wholeSeconds(AsOf)}`];
}

/** "3 nodes, 2 of 3 managers, …" */
export function describeCounts({ Nodes, Managers, Services, Tasks }: ClusterStatus): string {
  const text = ({ Well, Total, Unknown }: Tally, noun: string) =>
    Unknown === Total
      ? `${plural(Total, noun)} unknown`
      : `${Well === Total ? "" : `${Well} of `}${plural(Total, noun)}${Unknown ? ` (${Unknown} unknown)` : ""}`;
  return [
    text(Nodes, "node"),
    text(Managers, "manager"),
    text(Services, "service"),
    text(Tasks, "task"),
  ].join(", ");
}

export function problemLines({ Severity, Summary, Causes }: Problem): string[] {
  const [mark, colour] = MARKS[Severity];
  const causes = Severity === "pending" ? [] : Causes;
  return [
    `${paint(colour, mark)} ${printable(Summary)}`,
    ...causes.map((cause) => `    ${printable(cause)}`),
  ];
}
