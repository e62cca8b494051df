import type { NodeSpec } from "@creel/shared/api/nodes";
import { invalid } from "@creel/shared/errors";
import { describeDrainImpact } from "@creel/shared/retirement";
import { type Command, Option } from "commander";
import { type Bind, examples } from "../../command.ts";
import { type Context, forEachName } from "../../context.ts";
import { type BalancerOptions, balancerOption, pauseTraffic } from "../../machines/balancers.ts";
import { dnsWaitOption } from "../../machines/dns.ts";
import { updateNode } from "../../machines/nodes.ts";
import { keyValues } from "../../options/key-values.ts";
import { collect, parseDuration } from "../../options/values.ts";
import { defineInspect } from "../../output/inspect.ts";
import { Client } from "../../rest/client.ts";
import { printTasks, type TaskListOptions, taskListOptions } from "../service/tasks.ts";
import { dataDirectoriesOn } from "./data-directories.ts";
import { type DrainOptions, drainNode } from "./drain.ts";
import { findNode } from "./find.ts";
import { warnOfStoppedServices } from "./move-volumes.ts";

interface UpdateOptions extends BalancerOptions {
  availability?: string;
  role?: string;
  labelAdd?: string[];
  labelRm?: string[];
}

export function inspect(command: Command, bind: Bind): void {
  defineInspect(command, bind, "<node...>", (context, name) => findNode(context, name));
  examples(command, "creel node inspect self", "creel node inspect -f '{{.Status.Addr}}' node2");
}

export function update(command: Command, bind: Bind): void {
  dnsWaitOption(balancerOption(command))
    .argument("<node>")
    .addOption(
      new Option(
        "--availability <state>",
        "active accepts tasks, pause accepts no new ones, drain moves them away",
      ).choices(["active", "pause", "drain"]),
    )
    .addOption(new Option("--role <role>", "role of the node").choices(["worker", "manager"]))
    .option("--label-add <key=value>", "add or change a label", collect)
    .option("--label-rm <key>", "remove a label", collect)
    .action(
      bind(async (context: Context, name: string, o: UpdateOptions) => {
        const edit = (spec: NodeSpec): NodeSpec => withOptions(spec, o);
        const node = await findNode(context, name);
        // Resume traffic first, because the update may demote the manager that the client is connected to.
        if (o.availability && o.availability !== "drain" && !context.isDryRun)
          // ends the pause that an interrupted command may have left
          await pauseTraffic(context.client, node.ID, 0);
        // Calling `edit` here rejects invalid options before the drain starts.
        const drains =
          edit(node.Spec).Availability === "drain" && node.Spec.Availability !== "drain" && !context.isDryRun;
        if (drains) await drainNode(context, node, o);
        await updateNode(context.client, drains ? await findNode(context, node.ID) : node, edit);
        context.print(name);
      }),
    );
  examples(
    command,
    "creel node update --availability drain node2",
    "creel node update --label-add zone=a node2",
  );
}

function withOptions(spec: NodeSpec, o: UpdateOptions): NodeSpec {
  const labels = { ...spec.Labels, ...keyValues(o.labelAdd) };
  for (const key of o.labelRm ?? []) {
    if (labels[key] === undefined) throw invalid(`key ${key} doesn't exist in node's labels`);
    delete labels[key];
  }
  return {
    ...spec,
    Labels: labels,
    Role: o.role ?? spec.Role,
    Availability: o.availability ?? spec.Availability,
  };
}

export function drain(command: Command, bind: Bind): void {
  dnsWaitOption(balancerOption(command))
    .argument("<node...>")
    .option("--move-volumes", "first move the volumes of its services to other nodes")
    .option("--wait", "wait until no tasks are running on the node")
    .option("--timeout <duration>", "timeout for --wait (default: 5m)", parseDuration)
    .action(
      bind((context: Context, names: string[], o: DrainOptions) =>
        forEachName(context, names, async (name) => {
          if (o.moveVolumes && context.isDryRun)
            throw invalid("--move-volumes is not supported in a dry run");
          const node = await findNode(context, name);
          const { ID, Description } = node;
          // In a dry run, `context.client` records POST requests instead of sending them.
          const client = context.isDryRun ? new Client(context.client.host) : context.client;
          const folders = await dataDirectoriesOn(client, ID);
          for (const each of folders)
            context.warn(`WARNING: ${describeDrainImpact(each, Description.Hostname)}`);
          await drainNode(context, node, o);
          if (!context.isDryRun) await warnOfStoppedServices(context, ID);
          return name;
        }),
      ),
    );
  examples(command, "creel node drain --wait node2", "creel node drain --move-volumes node2 node3");
}

export const promote = (command: Command, bind: Bind) =>
  setRole(command, bind, "manager", "promoted to a manager");
export const demote = (command: Command, bind: Bind) => setRole(command, bind, "worker", "demoted");

function setRole(command: Command, bind: Bind, wanted: string, done: string): void {
  command.argument("<node...>").action(
    bind((context: Context, names: string[]) =>
      forEachName(context, names, async (name) => {
        const node = await findNode(context, name);
        const unchanged = !(await updateNode(context.client, node, (spec) => ({ ...spec, Role: wanted })));
        return unchanged ? `Node ${name} is already a ${wanted}.` : `Node ${name} ${done} in the swarm.`;
      }),
    ),
  );
  examples(command, `creel node ${command.name()} node2`);
}

export function rm(command: Command, bind: Bind): void {
  command
    .argument("<node...>")
    .option("-f, --force", "also remove nodes that are not down")
    .action(
      bind((context: Context, names: string[], o: { force?: boolean }) =>
        forEachName(context, names, async (name) => {
          await context.client.call("DELETE /nodes/:id", {
            params: { id: name },
            query: { force: o.force },
          });
          return name;
        }),
      ),
    );
  examples(command, "creel node rm node3");
}

export function ps(command: Command, bind: Bind): void {
  taskListOptions(command.argument("[node...]")).action(
    bind(async (context: Context, names: string[], o: TaskListOptions) => {
      const ids: string[] = [];
      for (const name of names.length > 0 ? names : ["self"]) ids.push((await findNode(context, name)).ID);
      await printTasks(context, { node: ids }, o);
    }),
  );
  examples(command, "creel node ps node2", "creel node ps --filter desired-state=running");
}
