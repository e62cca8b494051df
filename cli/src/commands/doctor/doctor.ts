import { VERSION } from "@creel/shared/version";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import { plural } from "../../output/format.ts";
import { paint } from "../../output/style.ts";
import { resolveHost } from "../../rest/host.ts";
import { checkCgroups } from "./cgroups.ts";
import { checkClock } from "./clock.ts";
import { checkCluster } from "./cluster.ts";
import { checkDaemon, fetchDaemonFacts } from "./daemon.ts";
import { checkDisk } from "./disk.ts";
import type { Finding } from "./finding.ts";
import { checkKernel } from "./kernel.ts";
import { checkPorts } from "./ports.ts";
import { checkPrograms } from "./programs.ts";

const DATA_ROOT = "/var/lib/creel";

/** `creel doctor` */
export function doctor(command: Command, bind: Bind): void {
  command
    .option("--cluster", "check the nodes of the cluster and the paths between them, instead of this machine")
    .option("--json", "print JSON")
    .option("--data-root <dir>", "data root of the daemon")
    .action(bind(run));
  examples(
    command,
    "creel doctor",
    "creel doctor --cluster",
    "creel doctor --json | jq '.findings[] | select(.status != \"ok\")'",
  );
  command.addHelpText(
    "after",
    "\nExit status: 0 when all that is needed is there, 1 when something is missing.",
  );
}

async function checkMachine(context: Context, o: { dataRoot?: string }): Promise<Finding[]> {
  const daemon = await fetchDaemonFacts(context);
  const isHere = !(daemon instanceof Error) && resolveHost(context.globalOptions).socketPath !== undefined;
  const dataRoot = o.dataRoot ?? (isHere ? daemon.dataRoot : DATA_ROOT);
  return [
    ...checkKernel(),
    ...checkCgroups(),
    ...(await checkPorts(isHere && daemon.isActive)),
    ...checkDisk(dataRoot),
    ...checkPrograms(),
    ...checkClock(daemon instanceof Error ? undefined : daemon.date),
    ...checkDaemon(daemon, VERSION),
  ];
}

async function run(
  context: Context,
  o: { cluster?: boolean; json?: boolean; dataRoot?: string },
): Promise<void> {
  const findings = o.cluster
    ? checkCluster((await context.client.call("POST /creel/paths")).Nodes)
    : await checkMachine(context, o);
  const missing = findings.filter(({ status }) => status === "missing");
  if (o.json) context.print(JSON.stringify({ ok: missing.length === 0, findings }, undefined, 2));
  else for (const line of report(findings)) context.print(line);
  if (missing.length > 0) throw new Exit(1);
}

const MARKS = {
  ok: () => paint("green", "✓"),
  poor: () => paint("yellow", "!"),
  missing: () => paint("red", "✗"),
  unknown: () => paint("dim", "?"),
};

/** Formats the findings by area, with a summary as the last line. */
export function report(findings: Finding[]): string[] {
  const lines: string[] = [];
  const width = Math.max(...findings.map(({ name }) => name.length));
  let area = "";
  for (const each of findings) {
    if (each.area !== area) lines.push(...(area === "" ? [] : [""]), paint("bold", each.area));
    area = each.area;
    lines.push(`  ${MARKS[each.status]()} ${each.name.padEnd(width)}  ${each.found}`);
    if (each.means !== "") lines.push(`    ${" ".repeat(width)}  → ${each.means}`);
  }
  const count = (status: Finding["status"]) => findings.filter((each) => each.status === status).length;
  const parts = [
    count("missing") > 0 ? paint("red", `${plural(count("missing"), "thing")} missing`) : "",
    count("poor") > 0 ? paint("yellow", `${count("poor")} to look at`) : "",
    count("unknown") > 0 ? `${count("unknown")} unknown` : "",
  ].filter((part) => part !== "");
  return [...lines, "", parts.length === 0 ? paint("green", "all is well") : parts.join(", ")];
}
