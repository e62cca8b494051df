// Advice for machines that cannot reach each other. Their rules are read over SSH, because Creel may not be installed yet.
import type { Node } from "@creel/shared/api/nodes";
import { nodeTrafficAdvice } from "@creel/shared/firewall";
import { debug } from "../debug.ts";
import { quote } from "../ssh/target.ts";
import { type ClusterPorts, nodePorts } from "./addresses.ts";
import { type Machine, withMachines } from "./machine.ts";
import { sshTargetOf } from "./nodes.ts";

const addressOf = ({ ManagerStatus, Status }: Node): string =>
  ManagerStatus?.Addr.split(":")[0] ?? Status.Addr;

/** Lines to append to an error: the command for each host firewall of the joining machines and of the cluster's nodes. */
export async function firewallCommands(
  joining: { machine: Machine; candidates: string[] }[],
  nodes: Node[],
  ports: ClusterPorts,
): Promise<string> {
  const added = joining.flatMap(({ candidates }) => candidates.slice(0, 1));
  const others = nodes.filter((node) => !added.includes(addressOf(node)));
  const lines: string[] = [];

  async function advise(machine: Machine, sources: string[]): Promise<void> {
    const run = async (...words: string[]): Promise<string> => {
      const { status, output } = await machine.attempt(`${words.map(quote).join(" ")} 2>/dev/null`);
      return status === 0 ? output.toString() : "";
    };
    const advice = await nodeTrafficAdvice(run, { sources, ...nodePorts(ports) });
    if (advice) lines.push(`${machine.name} has ${advice}`);
  }
  const reportUnreadable =
    (name: string) =>
    (error: Error): void => {
      debug(error.message);
      lines.push(`the firewall of ${name} could not be read`);
    };

  for (const node of others) {
    const target = sshTargetOf(node);
    if (!target) lines.push(`the firewall of ${node.Description.Hostname} could not be read`);
    else
      await withMachines([target], ([machine]) => advise(machine!, added)).catch(
        reportUnreadable(node.Description.Hostname),
      );
  }
  for (const { machine, candidates } of joining) {
    const sources = [...others.map(addressOf), ...added].filter(
      (address) => address && address !== candidates[0],
    );
    await advise(machine, sources).catch(reportUnreadable(machine.name));
  }
  return [...lines, "check your provider's firewall or security group too"]
    .map((line) => `\n  ${line}`)
    .join("");
}
