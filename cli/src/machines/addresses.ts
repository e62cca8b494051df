// Chooses the addresses on which machines reach each other. They try the cluster's port before anything listens on it: a refused
// connection shows that the way is open, while firewalls and wrong networks give no answer.
import { execFile } from "node:child_process";
import { lookup } from "node:dns/promises";
import { BlockList, isIPv4 } from "node:net";
import { promisify } from "node:util";
import { InvalidArgumentError } from "commander";
import { quote, type SshTarget, targetArguments } from "../ssh/target.ts";
import type { Facts } from "./facts.ts";
import type { Machine } from "./machine.ts";

/** The port on which nodes serve each other. */
export const CLUSTER_PORT = 2377;
const PROBE_SECONDS = 5;

/** Parses the value of `--subnet`. */
export function parseSubnet(text: string): BlockList {
  const [, address = "", bits] = /^(.*)\/(\d\d?)$/.exec(text) ?? [];
  if (!isIPv4(address) || Number(bits) > 32)
    throw new InvalidArgumentError("a subnet such as 10.0.0.0/24 is needed");
  const subnet = new BlockList();
  subnet.addSubnet(address, Number(bits));
  return subnet;
}

/** Whether the Internet does not route an address. Includes the range that VPNs such as Tailscale use. */
export function isPrivate(address: string): boolean {
  return /^(10|192\.168|172\.(1[6-9]|2\d|3[01])|100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\./.test(address);
}

/** The IPv4 address that ssh connects to, if this computer can tell. */
export async function sshAddress(target: SshTarget): Promise<string | undefined> {
  try {
    const { stdout } = await promisify(execFile)("ssh", ["-G", ...targetArguments(target)], {
      timeout: 10_000,
    });
    return (await lookup(/^hostname (\S+)/m.exec(stdout)![1]!, 4)).address;
  } catch {
    // a name that only a jump host resolves has no address here
    return undefined;
  }
}

/** The addresses that a machine could use, best first: private ones, public ones, then the one that NAT translates for it. */
export function candidatesOf({ addresses, bridged, uplink }: Facts, ssh: string | undefined): string[] {
  const own = addresses.filter(
    (address) => !bridged.includes(address) || address === ssh || address === uplink,
  );
  const rank = (address: string): number =>
    (isPrivate(address) ? 0 : 3) + (address === ssh ? 0 : address === uplink ? 1 : 2);
  const translated = ssh && !own.includes(ssh) && !isPrivate(ssh) && !ssh.startsWith("127.") ? [ssh] : [];
  return [...own.toSorted((a, b) => rank(a) - rank(b)), ...translated];
}

/** The best address for a machine that joins nodes at `peer`: one of the same kind, and as near as possible. */
export function nearest(candidates: string[], peer: string): string | undefined {
  const bits = (address: string): number =>
    address.split(".").reduce((sum, part) => (sum << 8) | Number(part), 0);
  const score = (address: string): number =>
    (isPrivate(address) === isPrivate(peer) ? 64 : 0) + Math.clz32(bits(address) ^ bits(peer));
  return candidates.toSorted((a, b) => score(b) - score(a))[0];
}

/** Those of the endpoints (`ADDRESS:PORT`) that answer the machine, and whether a program listens there. */
export async function probe(machine: Machine, endpoints: string[]): Promise<Map<string, "open" | "closed">> {
  const script = `for at in ${endpoints.map(quote).join(" ")}; do (
      if said=$(timeout ${PROBE_SECONDS} bash -c 'exec 3<>"/dev/tcp/\${0%:*}/\${0##*:}"' "$at" 2>&1); then echo "$at open"
      else case $said in *refused*) echo "$at closed"; esac; fi
    ) & done; wait`;
  const output = await machine.run("try the other machines' addresses", script);
  return new Map(
    [...output.matchAll(/^(\S+) (open|closed)$/gm)].map(([, at = "", state]) => [
      at,
      state as "open" | "closed",
    ]),
  );
}
