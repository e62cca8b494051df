import { existsSync } from "node:fs";
import type { Lab } from "../../../tools/src/lab/lab.ts";

const PROTOCOLS: Record<string, string> = { 6: "tcp", 17: "udp", 132: "sctp" };

/** A key or value in nft's JSON. */
type Data = string | { concat: (string | number)[] };

const fieldsOf = (data: Data): string[] => (typeof data === "string" ? [data] : data.concat.map(String));

/** The fields of the keys and values of a table's map `slots`; empty if the table does not exist. */
function slots(lab: Lab, node: string, prefix: string[], table: string): [string[], string[]][] {
  if (!existsSync("/usr/sbin/nft")) throw new Error("the audit needs the program nft");
  const { code, stdout } = lab.exec(node, [...prefix, "nft", "-jn", "list", "map", "ip", table, "slots"]);
  if (code !== 0) return [];
  const { nftables } = JSON.parse(stdout) as { nftables: { map?: { elem?: [Data, Data][] } }[] };
  const elem = nftables.find((each) => each.map !== undefined)?.map?.elem ?? [];
  return elem.map(([key, value]) => [fieldsOf(key), fieldsOf(value)]);
}

function gather(pairs: [string, string][]): Map<string, string[]> {
  const found = new Map<string, string[]>();
  for (const [key, value] of pairs) found.set(key, [...(found.get(key) ?? []), value].sort());
  return found;
}

/** The backends of published ports in a node's rules: `port/protocol` → `address:port`. */
export function balancerOf(lab: Lab, node: string): Map<string, string[]> {
  return gather(
    slots(lab, node, [], "creel").map(([[, protocol, port], target]) => [
      `${port}/${PROTOCOLS[protocol!]}`,
      target.join(":"),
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
    const found = slots(lab, node, ["nsenter", `--net=${namespace}`], table!);
    for (const [vip, backends] of gather(found.map(([[, vip], [backend]]) => [vip!, backend!])))
      all.set(vip, backends);
  }
  return all;
}
