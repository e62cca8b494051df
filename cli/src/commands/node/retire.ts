import type { Node } from "@creel/shared/api/nodes";
import { planOf, type Step } from "@creel/shared/long-work";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import { follow } from "../../live/follow.ts";
import {
  type BalancerOptions,
  balancerOption,
  balancerWaitMs,
  turnAwayBefore,
} from "../../machines/balancers.ts";
import { tasksLeftOn } from "../../machines/draining.ts";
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
        const lines = planOf(STEPS, plan).map((line) => `  - ${line}`);
        for (const line of [`To retire ${plan.name}:`, ...lines, ...plan.notes]) context.print(line);
        if (o.dryRun) return;
        if (!o.yes && !(await confirm(`This takes ${plan.name} out of the cluster.`, "--yes")))
          throw new Exit(1);
        await follow(context, { states: () => stepsLeft(context, plan, o), show: (left) => left === 0 });
      }),
    );
  examples(command, "creel node retire node2", "creel node retire --dry-run node2");
}

/** The node leaves only when nothing of the cluster's depends on it. */
const STEPS: Step<Retirement, [Context, Retirement, RetireOptions], Promise<void>>[] = [
  {
    describe: ({ moving }) => moving.map(({ Name, Services }) => `move the volume ${Name}${stops(Services)}`),
    // The node takes tasks until then: after a move that fails, the service starts there again.
    run: (context, { node }) => moveVolumesOff(context, node.ID),
  },
  { describe: ({ taskLines }) => taskLines, run: moveTasks },
  {
    describe: ({ successor }) => (successor ? [`make ${successor.Description.Hostname} a manager`] : []),
    run: handOver,
  },
  {
    describe: ({ node, name }) => (node.Spec.Role === "manager" ? [`make ${name} a worker`] : []),
    run: demote,
  },
  { describe: ({ name }) => [`remove ${name} from the cluster`], run: remove },
];

const stops = (services: string[]): string =>
  services.length > 0 ? `, which stops ${services.join(", ")} briefly` : "";

/** Runs the steps, and yields after each how many are left. */
async function* stepsLeft(context: Context, plan: Retirement, o: RetireOptions): AsyncGenerator<number> {
  for (const [done, step] of STEPS.entries()) {
    await step.run(context, plan, o);
    yield STEPS.length - done - 1;
  }
}

async function moveTasks(context: Context, { node, name }: Retirement, o: RetireOptions): Promise<void> {
  const { client, print } = context;
  await turnAwayBefore(client, node, balancerWaitMs(o), print, () => {
    print(`Moving the tasks off ${name}`);
    return drain(client, node, o.timeout === undefined ? STEP_MS : o.timeout / 1e6);
  });
  // A deployment may have put data there meanwhile.
  await moveVolumesOff(context, node.ID);
}

async function handOver(
  { client, print, globalOptions }: Context,
  { node, successor }: Retirement,
): Promise<void> {
  if (successor) {
    print(`Making ${successor.Description.Hostname} a manager`);
    await promote(client, successor.ID, successor.Description.Hostname);
  }
  const [own, added] = [sshTargetOf(node), successor && sshTargetOf(successor)];
  changeContextHosts(globalOptions, (hosts) => [
    ...hosts.filter((host) => !own || host !== targetUrl(own)),
    ...(added ? [targetUrl(added)] : []),
  ]);
}

async function demote({ client, print }: Context, { node, name, otherManager }: Retirement): Promise<void> {
  if (node.Spec.Role !== "manager" && !node.ManagerStatus) return;
  const [cluster, id] = [otherManager ?? client, node.ID];
  print(`Making ${name} a worker`);
  await changeNode(cluster, id, { Role: "worker" });
  await waitUntilWell(
    cluster,
    STEP_MS,
    async () => ((await cluster.call("GET /nodes/:id", { params: { id } })).ManagerStatus ? "" : undefined),
    (problem) =>
      `${name} is still a manager${problem && ` (${problem})`}: see creel why node ${name}, and run the command again`,
  );
}

async function remove({ client, print, warn }: Context, plan: Retirement): Promise<void> {
  const { node, name } = plan;
  const [cluster, id, own] = [plan.otherManager ?? client, node.ID, sshTargetOf(node)];
  const machine = plan.otherManager
    ? client
    : own && node.Status.State === "ready" && new Client({ ssh: own });
  const stays = machine ? await leave(machine, id) : "it cannot be reached from here";
  await waitUntilWell(
    cluster,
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

async function drain(client: Client, node: Node, timeoutMs: number): Promise<void> {
  const before = await servicesOf(client);
  await changeNode(client, node.ID, { Availability: "drain" });
  await waitUntilWell(
    client,
    timeoutMs,
    async () => (await tasksLeftOn(client, node)) ?? lostTasks(before, await servicesOf(client)),
    (problem) => `${node.Description.Hostname} is drained, and stays in the cluster, because ${problem}`,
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
