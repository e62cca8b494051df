// Chooses the addresses on which machines reach each other. The cluster port is probed before anything listens on it:
// "connection refused" proves reachability, while firewalls and wrong networks cause a timeout.

import { BlockList, isIPv4 } from "node:net";
import { isPrivate } from "@creel/shared/public-address";
import { InvalidArgumentError } from "commander";
import { quote } from "../ssh/target.ts";
import type { MachineFacts } from "./facts.ts";
import type { Machine } from "./machine.ts";

/** The port on which nodes serve each other. */
export const CLUSTER_PORT = 2377;
/** The UDP port of overlay networks. */
export const DATA_PATH_PORT = 4789;
const PROBE_SECONDS = 5;

/** A cluster's base ports, from which the others are derived. */
export interface ClusterPorts {
  port?: number;
  dataPathPort?: number;
}

/** The ports that must be open between nodes. */
export function nodePorts({
  port = CLUSTER_PORT,
  dataPathPort = DATA_PATH_PORT,
}: ClusterPorts): Record<"tcp" | "udp", number[]> {
  return { tcp: [port, port + 10], udp: [dataPathPort, dataPathPort + 1] };
}

/** Formats {@link nodePorts} for messages. */
export function nodePortsText(ports: ClusterPorts): string {
  const { tcp, udp } = nodePorts(ports);
  return `${tcp.join("/tcp, ")}/tcp and ${udp.join("-")}/udp`;
}

/** Parses the value of `--port` or `--data-path-port`. */
export function parseClusterPort(text: string): number {
  if (/^\d+$/.test(text) && Number(text) >= 1024 && Number(text) <= 49_151) return Number(text);
  throw new InvalidArgumentError("expected a port from 1024 to 49151");
}

/** Parses the value of `--subnet`. */
export function parseSubnet(text: string): BlockList {
  const [, address = "", bits] = /^(.*)\/(\d\d?)$/.exec(text) ?? [];
  if (!isIPv4(address) || Number(bits) > 32)
    throw new InvalidArgumentError("expected a subnet such as 10.0.0.0/24");
  const subnet = new BlockList();
  subnet.addSubnet(address, Number(bits));
  return subnet;
}

/** A machine's candidate addresses, best first: private, public, then its public NAT address. */
export function candidatesOf(
  { addresses, bridged, uplink }: MachineFacts,
  ssh: string | undefined,
): string[] {
  const own = addresses.filter(
    (address) => !bridged.includes(address) || address === ssh || address === uplink,
  );
  const rank = (address: string): number =>
    (isPrivate(address) ? 0 : 3) + (address === ssh ? 0 : address === uplink ? 1 : 2);
  const natAddresses = ssh && !own.includes(ssh) && !isPrivate(ssh) && !ssh.startsWith("127.") ? [ssh] : [];
  return [...own.toSorted((a, b) => rank(a) - rank(b)), ...natAddresses];
}

/** The address for a single-node cluster. Prefers a private network, where later nodes will probably be. */
export function soleAddress(
  { addresses, uplink }: MachineFacts,
  candidates: string[],
  ssh: string | undefined,
): string | undefined {
  const own = candidates.filter((address) => addresses.includes(address));
  const preferred = [ssh, uplink].find((address) => address && own.includes(address));
  // A VPN such as Tailscale is often only for logging in.
  const inNetwork = own.find((address) => isPrivate(address) && !address.startsWith("100."));
  return preferred && isPrivate(preferred) ? preferred : (inNetwork ?? preferred);
}

/** The best candidate for reaching `peer`: equally private or public, with the longest common prefix. */
export function nearest(candidates: string[], peer: string): string | undefined {
  const bits = (address: string): number =>
    address.split(".").reduce((sum, part) => (sum << 8) | Number(part), 0);
  const score = (address: string): number =>
    (isPrivate(address) === isPrivate(peer) ? 64 : 0) + Math.clz32(bits(address) ^ bits(peer));
  return candidates.toSorted((a, b) => score(b) - score(a))[0];
}

/**
 * Probes endpoints (`ADDRESS:PORT`) from a machine. "closed" means reachable without a listener; unreachable ones are omitted.
 */
export async function probe(machine: Machine, endpoints: string[]): Promise<Map<string, "open" | "closed">> {
  const script = `for at in ${endpoints.map(quote).join(" ")}; do (
      if said=$(timeout ${PROBE_SECONDS} bash -c 'exec 3<>"/dev/tcp/\${0%:*}/\${0##*:}"' "$at" 2>&1); then echo "$at open"
      else case $said in *refused*) echo "$at closed"; esac; fi
    ) & done; wait`;
  const output = await machine.run("probe the other machines' addresses", script);
  return new Map(
    [...output.matchAll(/^(\S+) (open|closed)$/gm)].map(([, at = "", state]) => [
      at,
      state as "open" | "closed",
    ]),
  );
}
