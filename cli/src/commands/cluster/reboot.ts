import { existsSync, readFileSync } from "node:fs";
import { hostname } from "node:os";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { dnsWaitOption } from "../../machines/dns.ts";
import { type Machine, onAll, withMachines } from "../../machines/machine.ts";
import { MachineLines, waitUntilNoProblem } from "../../machines/progress.ts";
import {
  type RollingOptions,
  restartNodeSafely,
  restartOrder,
  rollingOptions,
  rollingTargets,
  timeoutOf,
} from "../../machines/rolling.ts";
import { plural } from "../../output/format.ts";
import type { Client } from "../../rest/client.ts";
import { SshError } from "../../ssh/process.ts";

const BOOT_ID = "/proc/sys/kernel/random/boot_id";
/**
 * This file's absence proves a reboot, because /run is cleared at boot. Unlike the boot ID, that works in system containers
 * too.
 */
const MARKER = "/run/creel-reboot-requested";
const SCRIPT_OPTIONS = { timeoutMs: 20_000 };

interface RebootOptions extends RollingOptions {
  ifRequired?: boolean;
}

/** `creel cluster reboot` */
export function reboot(command: Command, bind: Bind): void {
  dnsWaitOption(rollingOptions(command))
    .option(
      "--if-required",
      "reboot only machines with /run/reboot-required (set by updates on Debian and Ubuntu)",
    )
    .action(
      bind(async (context: Context, named: string[], o: RebootOptions) => {
        await withMachines(await rollingTargets("reboot", named, context), (machines) =>
          rebootAll(context, machines, o),
        );
      }),
    );
  examples(
    command,
    "creel cluster reboot",
    "creel cluster reboot --if-required",
    "creel cluster reboot root@a",
  );
}

async function rebootAll(context: Context, machines: Machine[], options: RebootOptions): Promise<void> {
  const lines = new MachineLines(machines.map(({ name }) => name));
  const found = await onAll(machines, async (machine) => ({
    machine,
    swarm: (await machine.client.call("GET /info")).Swarm,
  }));
  const managers = found.filter(({ swarm }) => swarm.ControlAvailable).map(({ machine }) => machine);
  const clusterFor = (machine?: Machine): Client =>
    (managers.find((each) => each !== machine) ?? managers[0] ?? context).client;
  const nodes = await clusterFor().call("GET /nodes");
  const targets = await onAll(found, async ({ machine, swarm }) => {
    const node = nodes.find(({ ID }) => ID === swarm.NodeID);
    if (!node) throw invalid(`${machine.name} is not a node of this cluster: remove it from the list`);
    const needsReboot = !options.ifRequired || (await exists(machine, "/run/reboot-required"));
    if (needsReboot && (await isThisMachine(machine)))
      throw invalid(
        `this command is running on ${machine.name}, so the reboot would interrupt it: run it elsewhere, or list only the other machines`,
      );
    lines.of(machine.name)(needsReboot ? "waiting" : "no reboot required");
    return needsReboot ? [{ machine, node }] : [];
  });
  const pending = targets.flat().sort((a, b) => restartOrder(a.node) - restartOrder(b.node));
  const warnings: string[] = [];
  for (const { machine, node } of pending)
    await lines.on(machine.name, async (report) => {
      const warning = await restartNodeSafely(
        { verb: "reboot", options, cluster: clusterFor(machine), machine, nodeId: node.ID, report },
        () => {
          report("rebooting");
          return rebootMachine(machine, timeoutOf(options));
        },
      );
      if (warning) warnings.push(warning);
      report(`rebooted, running Linux ${await machine.run("read the kernel's version", "uname -r")}`);
    });
  for (const warning of warnings) context.warn(`Warning: ${warning}`);
  context.print(`\nRebooted ${plural(pending.length, "node")}.`);
}

const exists = async (machine: Machine, path: string): Promise<boolean> =>
  (await machine.attempt(`test -e ${path}`, SCRIPT_OPTIONS)).status === 0;

async function isThisMachine(machine: Machine): Promise<boolean> {
  const identity = await machine.run("read the boot id", `cat ${BOOT_ID}; uname -n`);
  return existsSync(BOOT_ID) && identity === readFileSync(BOOT_ID, "utf8") + hostname();
}

async function rebootMachine(machine: Machine, timeoutMs: number): Promise<void> {
  await machine.run("prepare the reboot", `touch ${MARKER}`);
  // Notify the leader now: during shutdown, a VPN may stop before creeld can reach it.
  await machine.client.call("POST /creel/node/shutdown");
  await machine.run("reboot", "systemctl reboot", SCRIPT_OPTIONS).catch((error: unknown) => {
    // The shutdown may close the connection before the command returns.
    if (!(error instanceof SshError)) throw error;
  });
  const problem = async (): Promise<string | undefined> => {
    const isOldBoot = await exists(machine, MARKER).catch(async () => {
      await machine.reconnect();
      return await exists(machine, MARKER);
    });
    return isOldBoot ? "it has not shut down" : undefined;
  };
  await waitUntilNoProblem(
    machine.client,
    timeoutMs,
    () => problem().catch((error: Error) => error.message),
    (text) => text,
  );
}
