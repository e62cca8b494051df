// Finds the firewall of this machine that closes TCP ports. ufw and firewalld are judged by the rules that they have loaded.
import { execFile } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { iptablesAccess } from "./iptables.ts";
import { inputChains, nftablesAccess } from "./nftables.ts";
import type { Access, Visit } from "./rules.ts";

const TIMEOUT_MS = 5_000;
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
  const firewalls = (await Promise.all([iptablesFirewalls(), nftablesFirewalls()])).flat();
  const judged = firewalls.map((firewall) => ({
    firewall,
    ...Object.groupBy(ports, (port) => firewall.access({ port, uplink })),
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

/** The name of the default route's interface. */
export function uplinkName(): string | undefined {
  return /^(\S+)\t0{8}\t/m.exec(readFileSync("/proc/net/route", "utf8"))?.[1];
}

/** Empty if the program is missing or fails. */
function outputOf(program: string, ...args: string[]): Promise<string> {
  const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin:/sbin` };
  return new Promise((resolve) => {
    execFile(program, args, { env, timeout: TIMEOUT_MS }, (error, stdout) => resolve(error ? "" : stdout));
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
  const chains = inputChains(await outputOf("nft", "-j", "list", "chains")).filter(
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
