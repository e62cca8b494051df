// Detects host firewalls that block TCP ports. ufw and firewalld are evaluated through the kernel rules that they have loaded.

import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import type { ForwardedPort } from "../../gen/creel/cluster/v1/site_ports.ts";
import { iptablesAccess } from "./iptables.ts";
import { unfilteredOnIpv6 } from "./ipv6.ts";
import { chainsAt, nftablesAccess } from "./nftables.ts";
import {
  firewalldNodeRules,
  iptablesNodeRules,
  type NodeTraffic,
  nftablesNodeRules,
  ufwNodeRules,
} from "./node-rules.ts";
import type { Access, Run, SimulatedPacket } from "./rules.ts";

export { PING_ADVICE, ufwNodeRules } from "./node-rules.ts";

const TIMEOUT_MS = 30_000;
const ROUTES = "/proc/net/route";
const LEGACY_TABLES = "/proc/net/ip_tables_names";

/** The ports that the host's firewalls block or restrict. */
export interface FirewallReport {
  closed: number[];
  /** Open to certain clients only. */
  restricted: number[];
  /** The first firewall that closes a port, and the command that opens it. */
  firewall?: "ufw" | "firewalld" | "iptables" | "nftables";
  command?: string;
}

interface Firewall {
  name: NonNullable<FirewallReport["firewall"]>;
  access(packet: SimulatedPacket): Access;
  command(ports: number[]): string;
  nodeRules(traffic: NodeTraffic): string;
}

/** Evaluates the firewall rules for the ports. Needs root; unreadable rules are assumed to block nothing. */
export async function inspectFirewall(ports: number[]): Promise<FirewallReport> {
  const uplink = uplinkName();
  const interfaces = Object.keys(networkInterfaces());
  const firewalls = await firewallsOf(outputOf);
  const results = firewalls.map((firewall) => ({
    firewall,
    ...Object.groupBy(ports, (port) => firewall.access({ port, uplink, interfaces })),
  }));
  const portsWith = (access: Access): number[] =>
    ports.filter((port) => results.some((each) => each[access]?.includes(port)));
  const first = results.find(({ closed }) => closed);
  return {
    closed: portsWith("closed"),
    restricted: portsWith("restricted"),
    ...(first?.closed && { firewall: first.firewall.name, command: first.firewall.command(first.closed) }),
  };
}

/** The ports that this host restricts in `DOCKER-USER`, but leaves open to everybody on IPv6. */
export function inspectIpv6(ports: ForwardedPort[]): Promise<ForwardedPort[]> {
  return unfilteredOnIpv6(outputOf, ports, {
    uplink: uplinkName(),
    interfaces: Object.keys(networkInterfaces()),
  });
}

/** Names the first firewall of a machine that may block other nodes, with the command that allows their traffic. */
export async function nodeTrafficAdvice(run: Run, traffic: NodeTraffic): Promise<string | undefined> {
  const uplink = uplinkName(await run("cat", ROUTES));
  // Only TCP is simulated. Trying the UDP port numbers as TCP still reveals a default-deny firewall.
  const ports = [...traffic.tcp, ...traffic.udp];
  const first = (await firewallsOf(run)).find(({ access }) =>
    ports.some((port) => access({ port, uplink, interfaces: [] }) !== "open"),
  );
  return (
    first && `${first.name}: ${firewallAdvice({ firewall: first.name, command: first.nodeRules(traffic) })}`
  );
}

/** Names an nftables chain that drops all new connections to and from containers, with the fix. */
export async function forwardingProblem(): Promise<string | undefined> {
  const packet = { port: 0, isForwarded: true, uplink: undefined, interfaces: [] };
  for (const chain of chainsAt("forward", await outputOf("nft", "-j", "list", "chains"))) {
    const { family, table, name } = chain;
    // The engine adds its own forwarding rules to iptables.
    if (table === "creel" || (family === "ip" && name === "FORWARD")) continue;
    const listing = await outputOf("nft", "-j", "--terse", "list", "table", family, table);
    if (table === "firewalld") {
      // It adds its interfaces to firewalld too, but only while that runs.
      if (listing.includes('"creel') || (await outputOf("firewall-cmd", "--state")).trim() === "running")
        continue;
      return "firewalld is not running, and the rules that it has left block containers' outgoing connections: run `systemctl restart firewalld` on the node";
    }
    if (nftablesAccess(listing, chain, packet) !== "closed") continue;
    const rules = ["iifname", "oifname"].flatMap((side) =>
      ["creel*", "cr-*", "ci*"].map(
        (links) => `insert rule ${family} ${table} ${name} ${side} "${links}" accept`,
      ),
    );
    const advice = firewallAdvice({ command: `nft '${rules.join("; ")}'` });
    return `the nftables chain ${family} ${table} ${name} blocks published ports and containers' outgoing connections: ${advice}`;
  }
  return undefined;
}

/** The name of the default route's interface. */
export function uplinkName(routes: string = readFileSync(ROUTES, "utf8")): string | undefined {
  return /^(\S+)\t0{8}\t/m.exec(routes)?.[1];
}

/** Empty if the program is missing or fails. Rejects if it is killed, as after the timeout. */
function outputOf(program: string, ...args: string[]): Promise<string> {
  const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin:/sbin` };
  return new Promise((resolve, reject) => {
    execFile(program, args, { env, timeout: TIMEOUT_MS }, (error, stdout) =>
      error?.signal ? reject(new Error(`${program} has not finished`)) : resolve(error ? "" : stdout),
    );
  });
}

async function firewallsOf(run: Run): Promise<Firewall[]> {
  return (await Promise.all([iptablesFirewalls(run), nftablesFirewalls(run)])).flat();
}

async function iptablesFirewalls(run: Run): Promise<Firewall[]> {
  // Listing a legacy table would create it.
  const hasLegacy = (await run("cat", LEGACY_TABLES)).includes("filter");
  const read = async (program: string): Promise<Firewall> => {
    const listing = await run(program, "-w", "-S");
    const access = (packet: SimulatedPacket): Access => iptablesAccess(listing, packet);
    // A disabled ufw leaves empty chains behind.
    if (listing.includes("-j ufw-user-input"))
      return { name: "ufw", access, command: (ports) => `ufw allow ${ports}/tcp`, nodeRules: ufwNodeRules };
    if (listing.includes("-j INPUT_ZONES")) return firewalld(access);
    const commandName = hasLegacy ? program : "iptables";
    const command = (ports: number[]): string =>
      `${commandName} -I INPUT -p tcp -m multiport --dports ${ports} -j ACCEPT`;
    return {
      name: "iptables",
      access,
      command,
      nodeRules: (traffic) => iptablesNodeRules(commandName, traffic),
    };
  };
  return await Promise.all(["iptables-nft", ...(hasLegacy ? ["iptables-legacy"] : [])].map(read));
}

async function nftablesFirewalls(run: Run): Promise<Firewall[]> {
  const chains = chainsAt("input", await run("nft", "-j", "list", "chains")).filter(
    ({ table }) => table !== "creel",
  );
  return await Promise.all(
    chains.map(async (chain): Promise<Firewall> => {
      const { family, table, name } = chain;
      const listing = await run("nft", "-j", "--terse", "list", "table", family, table);
      const access = (packet: SimulatedPacket): Access => nftablesAccess(listing, chain, packet);
      if (table === "firewalld") return firewalld(access);
      const command = (ports: number[]): string =>
        `nft 'insert rule ${family} ${table} ${name} tcp dport { ${ports} } accept'`;
      return {
        name: "nftables",
        access,
        command,
        nodeRules: (traffic) => nftablesNodeRules(`${family} ${table} ${name}`, traffic),
      };
    }),
  );
}

function firewalld(access: Firewall["access"]): Firewall {
  const command = (ports: number[]): string =>
    `firewall-cmd --permanent ${ports.map((port) => `--add-port=${port}/tcp`).join(" ")} && firewall-cmd --reload`;
  return { name: "firewalld", access, command, nodeRules: firewalldNodeRules };
}

/** "port 80", or "ports 80 and 443". */
export function portsText(ports: number[]): string {
  return `${ports.length === 1 ? "port" : "ports"} ${ports.join(" and ")}`;
}

/** How to open the closed ports permanently. */
export function firewallAdvice({
  firewall,
  command,
}: {
  firewall?: string | undefined;
  command?: string | undefined;
}): string {
  const isSaved = firewall === "ufw" || firewall === "firewalld";
  return `run \`${command}\` on the node${isSaved ? "" : ", and add the rule to its saved rules"}`;
}
