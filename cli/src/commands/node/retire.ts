import type { Node } from "@creel/shared/api/nodes";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import {
  type BalancerOptions,
  balancerOption,
  balancerWaitMs,
  turnAwayBefore,
} from "../../machines/balancers.ts";
import { promote } from "../../machines/joining.ts";
import { changeContextHosts, changeNode, STEP_MS, sshTargetOf } from "../../machines/nodes.ts";
import { waitUntilWell } from "../../machines/progress.ts";
import { lostTasks, servicesOf } from "../../machines/services.ts";
import { parseDuration } from "../../options/values.ts";
import { Client } from "../../rest/client.ts";
import { targetUrl } from "../../ssh/target.ts";
import { confirm } from "../prune.ts";
import { moveVolumesOff } from "./move-volumes.ts";
import { planRetirement, type Retirement } from "./retire-plan.ts";

interface RetireOptions extends BalancerOptions {
  yes?: boolean;
  dryRun?: boolean;
  /** In nanoseconds. */
  timeout?: number;
}

/** States in which a task has, or is about to have, a container. */
const LIVE = ["assigned", "accepted", "preparing", "ready", "starting", "running"];

/** `creel node retire` */
export function retire(command: Command, bind: Bind): void {
  balancerOption(command)
    .argument("<node>")
    .option("-y, --yes", "do not ask for confirmation")
    .option("--dry-run", "only show the plan")
    .option(
      "--timeout <duration>",
      "how long the tasks may take to run elsewhere (default: 5m)",
      parseDuration,
    )
    .action(
      bind(async (context: Context, name: string, o: RetireOptions) => {
        const plan = await planRetirement(context, name);
        const timeoutMs = o.timeout === undefined ? STEP_MS : o.timeout / 1e6;
        const steps = stepsOf(context, plan, timeoutMs, balancerWaitMs(o));
        const lines = steps.flatMap((step) => step.lines).map((line) => `  - ${line}`);
        for (const line of [`To retire ${plan.name}:`, ...lines, ...plan.notes]) context.print(line);
        if (o.dryRun) return;
        if (!o.yes && !(await confirm(`This takes ${plan.name} out of the cluster.`, "--yes")))
          throw new Exit(1);
        for (const step of steps) await step.run();
      }),
    );
  examples(command, "creel node retire node2", "creel node retire --dry-run node2");
}

/** One step of a retirement. The plan is the lines of all steps. */
interface Step {
  lines: string[];
  run(): Promise<void>;
}

/** Each step can be repeated, and the node leaves only when nothing of the cluster's depends on it. */
function stepsOf(context: Context, plan: Retirement, timeoutMs: number, balancerMs: number): Step[] {
  const { node, name, successor } = plan;
  const { client, print } = context;
  const cluster = plan.otherManager ?? client;
  const stops = (services: string[]) =>
    services.length > 0 ? `, which stops ${services.join(", ")} briefly` : "";
  return [
    {
      lines: plan.moving.map(({ Name, Services }) => `move the volume ${Name}${stops(Services)}`),
      // The node takes tasks until then: after a move that fails, the service starts there again.
      run: () => moveVolumesOff(context, node.ID),
    },
    {
      lines: plan.taskLines,
      async run() {
        await turnAwayBefore(client, node, balancerMs, print, () => {
          print(`Moving the tasks off ${name}`);
          return drain(client, node, timeoutMs);
        });
        // A deployment may have put data there meanwhile.
        await moveVolumesOff(context, node.ID);
      },
    },
    {
      lines: successor ? [`make ${successor.Description.Hostname} a manager`] : [],
      async run() {
        if (successor) {
          print(`Making ${successor.Description.Hostname} a manager`);
          await promote(client, successor.ID, successor.Description.Hostname);
        }
        const [own, added] = [sshTargetOf(node), successor && sshTargetOf(successor)];
        changeContextHosts(context.globalOptions, (hosts) => [
          ...hosts.filter((host) => !own || host !== targetUrl(own)),
          ...(added ? [targetUrl(added)] : []),
        ]);
      },
    },
    {
      lines: node.Spec.Role === "manager" ? [`make ${name} a worker`] : [],
      async run() {
        if (node.Spec.Role !== "manager" && !node.ManagerStatus) return;
        print(`Making ${name} a worker`);
        await demote(cluster, node.ID, name);
      },
    },
    { lines: [`remove ${name} from the cluster`], run: () => remove(context, cluster, plan) },
  ];
}

async function demote(cluster: Client, id: string, name: string): Promise<void> {
  await changeNode(cluster, id, { Role: "worker" });
  await waitUntilWell(
    STEP_MS,
    async () => ((await cluster.call("GET /nodes/:id", { params: { id } })).ManagerStatus ? "" : undefined),
    (problem) =>
      `${name} is still a manager${problem && ` (${problem})`}: see creel why node ${name}, and run the command again`,
  );
}

async function remove({ client, print, warn }: Context, cluster: Client, plan: Retirement): Promise<void> {
  const { node, name } = plan;
  const [id, own] = [node.ID, sshTargetOf(node)];
  const machine = plan.otherManager
    ? client
    : own && node.Status.State === "ready" && new Client({ ssh: own });
  const stays = machine ? await leave(machine, id) : "it cannot be reached from here";
  await waitUntilWell(
    STEP_MS,
    async () => {
      const nodes = await cluster.call("GET /nodes");
      if (nodes.some(({ ID }) => ID === id))
        await cluster.call("DELETE /nodes/:id", { params: { id }, query: { force: true } });
      return undefined;
    },
    (problem) => `${name} cannot be removed: ${problem}`,
  );
  if (stays)
    warn(`Warning: before ${name} can join a cluster again, run creel swarm leave --force there (${stays})`);
  print(`${name} is retired. Creel stays installed there.`);
}

async function drain(
  client: Client,
  { ID: id, Description, Status }: Node,
  timeoutMs: number,
): Promise<void> {
  const before = await servicesOf(client);
  await changeNode(client, id, { Availability: "drain" });
  const query = { filters: JSON.stringify({ node: [id] }) };
  const unfinished = async (): Promise<string | undefined> => {
    const tasks = Status.State === "ready" ? await client.call("GET /tasks", { query }) : [];
    if (tasks.some((task) => LIVE.includes(task.Status.State)))
      return `tasks still run there: see creel node ps ${Description.Hostname}`;
    return lostTasks(before, await servicesOf(client));
  };
  await waitUntilWell(
    timeoutMs,
    unfinished,
    (problem) => `${Description.Hostname} is drained, and stays in the cluster, because ${problem}`,
  );
}

/** Has the machine forget the cluster. Returns why it could not. */
async function leave(machine: Client, id: string): Promise<string | undefined> {
  try {
    // The address may lead to another machine by now.
    if ((await machine.call("GET /info")).Swarm.NodeID !== id) return "its address leads to another node";
    await machine.call("POST /swarm/leave", { query: { force: true } });
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}
