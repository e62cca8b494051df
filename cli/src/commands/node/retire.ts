import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import { type BalancerOptions, balancerOption } from "../../machines/balancers.ts";
import { type DnsWaitOptions, dnsWaitOption } from "../../machines/dns.ts";
import { changeContextHosts, sshTargetOf } from "../../machines/nodes.ts";
import { type DryRunOptions, dryRunOption } from "../../options/dry-run.ts";
import { parseDuration } from "../../options/values.ts";
import { printReport } from "../../output/report.ts";
import { confirm } from "../../prompt.ts";
import { Client } from "../../rest/client.ts";
import { targetUrl } from "../../ssh/target.ts";
import { followProcedure, requireSuccess } from "../operation/procedures.ts";
import { startDrain } from "./drain.ts";
import { planRetirement, type RetirementPlan } from "./retire-plan.ts";

interface RetireOptions extends BalancerOptions, DnsWaitOptions, DryRunOptions {
  yes?: boolean;
  leaveKeptCopies?: boolean;
  /** In nanoseconds. */
  timeout?: number;
}

/** `creel node retire` */
export function retire(command: Command, bind: Bind): void {
  dnsWaitOption(balancerOption(command))
    .argument("<node>")
    .option("-y, --yes", "do not ask for confirmation")
    .option("--leave-kept-copies", "retire the node even if it has kept copies that do not expire")
    .option(
      "--timeout <duration>",
      "how long to wait for the tasks to start on other nodes (default: 5m)",
      parseDuration,
    )
    .action(
      bind(async (context: Context, name: string, o: RetireOptions) => {
        const plan = await planRetirement(context, name, o.leaveKeptCopies);
        const report = {
          Node: plan.name,
          Volumes: plan.moving.map(({ Name }) => Name),
          Successor: plan.successor?.Description.Hostname,
          Steps: planLines(plan),
          Notes: plan.notes,
        };
        const steps = report.Steps.map((line) => `  - ${line}`);
        printReport(context, o, report, [`To retire ${plan.name}:`, ...steps, ...plan.notes]);
        if (o.dryRun) return;
        if (!o.yes && !(await confirm(`This removes ${plan.name} from the cluster.`, "--yes")))
          throw new Exit(1);
        await executeRetirement(context, plan, o);
      }),
    );
  dryRunOption(command);
  examples(command, "creel node retire node2", "creel node retire --dry-run node2");
}

function planLines({ node, name, moving, taskLines, successor }: RetirementPlan): string[] {
  const stops = (services: string[]) =>
    services.length > 0 ? `, which stops ${services.join(", ")} briefly` : "";
  return [
    ...moving.map(({ Name, Services }) => `move the volume ${Name}${stops(Services)}`),
    ...taskLines,
    ...(successor ? [`promote ${successor.Description.Hostname} to manager`] : []),
    ...(node.Spec.Role === "manager" ? [`demote ${name} to worker`] : []),
    `remove ${name} from the cluster`,
  ];
}

/** Runs the retirement on the leader. The client updates its own context, and uses its SSH access to make the machine leave. */
async function executeRetirement(context: Context, plan: RetirementPlan, o: RetireOptions): Promise<void> {
  const { client, globalOptions, print, warn } = context;
  const { node, name, successor, otherManager } = plan;
  const [retiringTarget, successorTarget] = [sshTargetOf(node), successor && sshTargetOf(successor)];
  const body = {
    Retire: true,
    Successor: successor?.ID,
    LeaveKeptCopies: o.leaveKeptCopies,
    BalancerWait: o.balancerWait,
    DnsWait: o.dnsWait,
    Timeout: o.timeout,
  };
  const started = await startDrain(client, node.ID, body);
  // Add the successor immediately, so that the context has a manager even if this command is interrupted.
  if (successorTarget)
    changeContextHosts(globalOptions, (hosts) => [...new Set([...hosts, targetUrl(successorTarget)])]);
  requireSuccess(await followProcedure(context, started, { other: otherManager, timeout: o.timeout }));
  if (retiringTarget)
    changeContextHosts(globalOptions, (hosts) => hosts.filter((host) => host !== targetUrl(retiringTarget)));
  const machine = otherManager
    ? client
    : retiringTarget && node.Status.State === "ready" && new Client({ ssh: retiringTarget });
  const leaveFailure = machine ? await leave(machine, node.ID) : "it cannot be reached from here";
  if (leaveFailure)
    warn(
      `Warning: before ${name} can join a cluster again, run creel swarm leave --force there (${leaveFailure})`,
    );
  print(`${name} is retired. Creel is still installed on it.`);
}

/** Makes the machine leave the cluster. Returns the reason on failure. */
async function leave(machine: Client, id: string): Promise<string | undefined> {
  try {
    // The address may lead to another machine by now.
    if ((await machine.call("GET /info")).Swarm.NodeID !== id)
      return "its address now belongs to another node";
    await machine.call("POST /swarm/leave", { query: { force: true } });
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}
