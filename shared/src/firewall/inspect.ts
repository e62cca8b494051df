// Finds the firewall of this machine that closes TCP ports. ufw and firewalld are judged by the rules that they have loaded.

import { execFile } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { iptablesAccess } from "./iptables.ts";
import { chainsAt, nftablesAccess } from "./nftables.ts";
import type { Access, Visit } from "./rules.ts";

const TIMEOUT_MS = 30_000;
const LEGACY_TABLES = "/proc/net/ip_tables_names";

/** What the host's rules do with visitors. */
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
  access(visit: Visit): Access;
  command(ports: number[]): string;
}

/** Reads the rules, which needs root. Those that cannot be read close nothing. */
export async function inspectFirewall(ports: number[]): Promise<FirewallReport> {
  const uplink = uplinkName();
  const interfaces = Object.keys(networkInterfaces());
  const firewalls = (await Promise.all([iptablesFirewalls(), nftablesFirewalls()])).flat();
  const judged = firewalls.map((firewall) => ({
    firewall,
    ...Object.groupBy(ports, (port) => firewall.access({ port, uplink, interfaces })),
  }));
  const those = (access: Access): number[] =>
    ports.filter((port) => judged.some((each) => each[access]?.includes(port)));
  const first = judged.find(({ closed }) => closed);
  return {
    closed: those("closed"),
    restricted: those("restricted"),
    ...(first?.closed && { firewall: first.firewall.name, command: first.firewall.command(first.closed) }),
  };
}

/** Names an nftables chain that drops all new connections to and from containers, with the fix. */
export async function forwardingProblem(): Promise<string | undefined> {
  const visit = { port: 0, isForwarded: true, uplink: undefined, interfaces: [] };
  for (const chain of chainsAt("forward", await outputOf("nft", "-j", "list", "chains"))) {
    const { family, table, name } = chain;
    // The engine itself opens the way through iptables and firewalld.
    if (table === "creel" || table === "firewalld" || (family === "ip" && name === "FORWARD")) continue;
    const listing = await outputOf("nft", "-j", "--terse", "list", "table", family, table);
    if (nftablesAccess(listing, chain, visit) !== "closed") continue;
    const rules = ["iifname", "oifname"].flatMap((side) =>
      ["creel*", "cr-*", "ci*"].map(
        (links) => `insert rule ${family} ${table} ${name} ${side} "${links}" accept`,
      ),
    );
    const advice = firewallAdvice({ command: `nft '${rules.join("; ")}'` });
    return `the nftables chain ${family} ${table} ${name} closes published ports and containers' outgoing connections: ${advice}`;
  }
  return undefined;
}

/** The name of the default route's interface. */
export function uplinkName(): string | undefined {
  return /^(\S+)\t0{8}\t/m.exec(readFileSync("/proc/net/route", "utf8"))?.[1];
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

function iptablesFirewalls(): Promise<Firewall[]> {
  // Listing a legacy table would create it.
  const hasLegacy = existsSync(LEGACY_TABLES) && readFileSync(LEGACY_TABLES, "utf8").includes("filter");
  const read = async (program: string): Promise<Firewall> => {
    const listing = await outputOf(program, "-w", "-S");
    const access = (visit: Visit): Access => iptablesAccess(listing, visit);
    // A disabled ufw leaves empty chains behind.
    if (listing.includes("-j ufw-user-input"))
      return { name: "ufw", access, command: (ports) => `ufw allow ${ports}/tcp` };
    if (listing.includes("-j INPUT_ZONES")) return firewalld(access);
    const command = (ports: number[]): string =>
      `${hasLegacy ? program : "iptables"} -I INPUT -p tcp -m multiport --dports ${ports} -j ACCEPT`;
    return { name: "iptables", access, command };
  };
  return Promise.all(["iptables-nft", ...(hasLegacy ? ["iptables-legacy"] : [])].map(read));
}

async function nftablesFirewalls(): Promise<Firewall[]> {
  const chains = chainsAt("input", await outputOf("nft", "-j", "list", "chains")).filter(
    ({ table }) => table !== "creel",
  );
  return await Promise.all(
    chains.map(async (chain): Promise<Firewall> => {
      const { family, table, name } = chain;
      const listing = await outputOf("nft", "-j", "--terse", "list", "table", family, table);
      const access = (visit: Visit): Access => nftablesAccess(listing, chain, visit);
      if (table === "firewalld") return firewalld(access);
      const command = (ports: number[]): string =>
        `nft 'insert rule ${family} ${table} ${name} tcp dport { ${ports} } accept'`;
      return { name: "nftables", access, command };
    }),
  );
}

function firewalld(access: Firewall["access"]): Firewall {
  const command = (ports: number[]): string =>
    `firewall-cmd --permanent ${ports.map((port) => `--add-port=${port}/tcp`).join(" ")} && firewall-cmd --reload`;
  return { name: "firewalld", access, command };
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
