import { isDeepStrictEqual } from "node:util";
import type { Node } from "@creel/shared/api/nodes";
import type { Info } from "@creel/shared/api/system";
import { CreelError, invalid } from "@creel/shared/errors";
import { isVersionTooOld, OLDEST_PEER, VERSION } from "@creel/shared/version";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { gatherFacts, type MachineFacts } from "../../machines/facts.ts";
import { install, prepareSystem } from "../../machines/install.ts";
import { type Machine, onAll, throwAll, withMachines } from "../../machines/machine.ts";
import { sshTargetOf } from "../../machines/nodes.ts";
import type { Package, PackageSource } from "../../machines/package.ts";
import { packageOption, packageSource } from "../../machines/package-sources.ts";
import { MachineLines, type Report } from "../../machines/progress.ts";
import {
  type RollingOptions,
  restartNodeSafely,
  restartOrder,
  rollingOptions,
  rollingTargets,
} from "../../machines/rolling.ts";
import { plural } from "../../output/format.ts";
import { compareNatural } from "../../output/natural-order.ts";
import type { Client } from "../../rest/client.ts";
import { SshError } from "../../ssh/process.ts";

interface UpgradeOptions extends RollingOptions {
  package?: string[];
}
interface UpgradeStep {
  machine: Machine;
  facts: MachineFacts;
  /** Undefined if creeld is not running, for example after a failed installation. */
  info: Info | undefined;
  package: Package;
}

/** `creel cluster upgrade` */
export function upgrade(command: Command, bind: Bind): void {
  packageOption(rollingOptions(command)).action(
    bind(async (context: Context, named: string[], o: UpgradeOptions) => {
      // before any download or login; named machines may be the only way to the cluster
      const known = named.length > 0 ? [] : await upgradableNodes(context.client);
      const source = await packageSource(o.package);
      const targets = await rollingTargets("upgrade", named, context);
      const absent = known.filter(isAbsent);
      await withMachines(
        targets,
        (machines) => upgradeAll(context, machines, source, o),
        (target) => absent.some((node) => isDeepStrictEqual(sshTargetOf(node), target)),
      );
    }),
  );
  examples(
    command,
    "creel cluster upgrade --package creel_0.9.0_amd64.deb",
    "creel cluster upgrade root@a root@b root@c",
  );
}

async function upgradeAll(
  context: Context,
  machines: Machine[],
  source: PackageSource,
  options: RollingOptions,
): Promise<void> {
  const lines = new MachineLines(machines.map((machine) => machine.name));
  const steps = await onAll(machines, (machine) =>
    lines.on(machine.name, (report) => planStep(machine, source, report)),
  );
  const managers = steps.filter(({ info }) => info?.Swarm.ControlAvailable);
  /** A client for a manager other than the one being restarted, if possible. */
  const clusterFor = (step?: UpgradeStep): Client =>
    (managers.find((each) => each !== step) ?? managers[0])?.machine.client ?? context.client;
  const nodes = await upgradableNodes(clusterFor());
  const nodeOf = ({ info }: UpgradeStep): Node | undefined =>
    nodes.find(({ ID }) => ID === info?.Swarm.NodeID);
  throwAll(
    steps
      .filter((step) => step.info && !nodeOf(step))
      .map(({ machine }) => `${machine.name} is not a node of this cluster: remove it from the list`),
  );
  // Nodes that are down go first, since the others may have to wait for them.
  const rank = (step: UpgradeStep): number => {
    const node = nodeOf(step);
    return node && node.Status.State !== "down" ? restartOrder(node) : -1;
  };
  const pending = steps.filter((step) => !skipReason(step)).sort((a, b) => rank(a) - rank(b));
  for (const step of steps) lines.of(step.machine.name)(skipReason(step) ?? "waiting");
  const absent = nodes.filter(isAbsent).map(({ ID }) => ID);
  const warnings: string[] = [];
  for (const step of pending)
    await lines.on(step.machine.name, async (report) => {
      const { machine, facts, info, package: pack } = step;
      await restartNodeSafely(
        {
          verb: "upgrade",
          options,
          cluster: clusterFor(step),
          machine,
          nodeId: info?.Swarm.NodeID,
          version: pack.version,
          absent,
          report,
        },
        () => install(machine, facts, pack, report),
      );
      warnings.push(...(await prepareSystem(step.machine, step.facts)));
      report(`runs ${step.package.version}`);
    });
  const version = steps[0]?.package.version ?? VERSION;
  warnings.push(...remainingNodes(await clusterFor().call("GET /nodes"), version));
  for (const warning of warnings) context.warn(`Warning: ${warning}`);
  context.print(`\nUpgraded ${plural(pending.length, "node")}.`);
}

/** A worker that is down does not stop an upgrade, which restarts no container. A manager does, because of the quorum. */
const isAbsent = ({ Status, ManagerStatus }: Node): boolean => Status.State === "down" && !ManagerStatus;

/** What is left to do for each node that runs an older release than `version`. */
export function remainingNodes(nodes: Node[], version: string): string[] {
  return nodes.flatMap(({ Description: { Hostname, Engine }, Status }) => {
    const running = Engine?.EngineVersion;
    if (!running || compareNatural(running, version) >= 0) return [];
    if (isVersionTooOld(running))
      return `${Hostname} runs ${running}, and stays down until you install ${version} there and reboot it`;
    const remedy =
      Status.State === "down"
        ? `upgrade it when it is back, or run creel node rm ${Hostname}`
        : "upgrade it too";
    return `${Hostname} still runs ${running}, so the features of ${version} are off: ${remedy}`;
  });
}

/** The nodes of a cluster. Throws if it must go through an earlier release first. */
async function upgradableNodes(cluster: Client): Promise<Node[]> {
  const nodes = await cluster.call("GET /nodes");
  requireUpgradePath(nodes, (await cluster.call("GET /swarm")).ClusterVersion);
  return nodes;
}

/**
 * Throws if the upgraded managers would cut off a node that the cluster still accepts, also one that is down now. Releases before
 * 0.8.0 report no `clusterVersion`.
 */
export function requireUpgradePath(nodes: Node[], clusterVersion: string | undefined): void {
  const acceptsOldNodes = clusterVersion === undefined || isVersionTooOld(clusterVersion);
  const blocking = nodes
    .filter(({ Description }) => isVersionTooOld(Description.Engine?.EngineVersion))
    .filter(({ Status }) => acceptsOldNodes || Status.State === "ready")
    .map(({ Description: { Hostname }, Status }) =>
      Status.State === "down" ? `${Hostname} (down)` : Hostname,
    );
  if (blocking.length > 0)
    throw new CreelError("cluster_too_old", {
      nodes: blocking.toSorted(compareNatural).join(", "),
      oldest: OLDEST_PEER,
    });
}

function skipReason({ facts, info, package: pack }: UpgradeStep): string | undefined {
  if (isVersionTooOld(info?.ServerVersion))
    return `skipped: an upgrade from ${info?.ServerVersion} needs a reboot`;
  const isUpToDate = facts.digest === pack.digest && info?.ServerVersion === pack.version;
  return isUpToDate ? `already runs ${pack.version}` : undefined;
}

async function planStep(machine: Machine, source: PackageSource, report: Report): Promise<UpgradeStep> {
  report("checking");
  const facts = await gatherFacts(machine);
  if (!facts.root) throw invalid(`Creel is not installed on ${machine.name}: use creel node add`);
  const pack = await source(machine.name, facts, report);
  const info = await machine.client.call("GET /info").catch((error: Error) => {
    if (error instanceof SshError) throw error;
    return undefined;
  });
  if (info && compareNatural(pack.version, info.ServerVersion) < 0)
    throw invalid(
      `${machine.name} runs ${info.ServerVersion}, but ${pack.source} contains the older version ${pack.version}: use a newer package`,
    );
  return { machine, facts, info, package: pack };
}
