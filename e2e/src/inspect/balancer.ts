import { existsSync } from "node:fs";
import type { Lab } from "../../../tools/src/lab/lab.ts";

const PROTOCOLS: Record<number, string> = { 6: "tcp", 17: "udp", 132: "sctp" };

/** The elements of a map in Creel's nftables table, as bytes; empty if the table does not exist. */
function elements(
  lab: Lab,
  node: string,
  prefix: string[],
  table: string,
  map: string,
  sizes: [number, number],
) {
  if (!existsSync("/usr/sbin/nft")) throw new Error("the audit needs the program nft");
  const { code, stdout } = lab.exec(node, [...prefix, "nft", "-j", "list", "map", "ip", table, map]);
  if (code !== 0) return [];
  const { nftables } = JSON.parse(stdout) as { nftables: { map?: { elem?: [unknown, unknown][] } }[] };
  const elem = nftables.find((each) => each.map !== undefined)?.map?.elem ?? [];
  return elem.map(([key, value]) => [bytes(key, sizes[0]), bytes(value, sizes[1])] as const);
}

/** nft does not know the type, and prints the bytes as one number. */
function bytes(value: unknown, size: number): Buffer {
  const digits = /^0x([0-9a-f]+)/.exec(String(value))?.[1] ?? "";
  return Buffer.from(digits.padStart(2 * size, "0"), "hex");
}

const address = (at: Buffer) => [...at.subarray(0, 4)].join(".");

function gather(pairs: [string, string][]): Map<string, string[]> {
  const found = new Map<string, string[]>();
  for (const [key, value] of pairs) found.set(key, [...(found.get(key) ?? []), value].sort());
  return found;
}

/** The backends of published ports in a node's rules: `port/protocol` → `address:port`. */
export function balancerOf(lab: Lab, node: string): Map<string, string[]> {
  // (slot, protocol, port) → (address, port), each in four bytes
  const found = elements(lab, node, [], "creel", "slots", [12, 8]);
  return gather(
    found.map(([key, value]) => [
      `${key.readUInt16BE(8)}/${PROTOCOLS[key[4]!]}`,
      `${address(value)}:${value.readUInt16BE(4)}`,
    ]),
  );
}

/** The backends of virtual addresses that a container uses: those of its networks' tables, unless it has its own. */
export function virtualAddressesOf(
  lab: Lab,
  node: string,
  pid: number,
  networks: string[],
): Map<string, string[]> {
  const tables = networks.map((id) => [`${lab.execRoot(node)}/net/overlays/${id}`, "creel_balancer"]);
  const all = new Map<string, string[]>();
  for (const [namespace, table] of [...tables, [`/proc/${pid}/ns/net`, "creel"]]) {
    // (slot, address) → address
    const found = elements(lab, node, ["nsenter", `--net=${namespace}`], table!, "slots", [8, 4]);
    for (const [vip, backends] of gather(
      found.map(([key, value]) => [address(key.subarray(4)), address(value)]),
    ))
      all.set(vip, backends);
  }
  return all;
}
