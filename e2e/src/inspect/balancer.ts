import { existsSync } from "node:fs";
import type { Lab } from "../../../tools/src/lab/lab.ts";

const PROTOCOLS: Record<string, string> = { 6: "tcp", 17: "udp", 132: "sctp" };

/** A key or value in nft's JSON. */
type Data = string | number | { concat: (string | number)[] } | { goto: { target: string } };
type Lookup = { map: { data: string } };

interface Entry {
  map?: { name: string; elem?: [Data, Data][] };
  rule?: { chain: string; expr: { dnat?: { addr: Lookup; port?: number | Lookup } }[] };
}

const fieldsOf = (data: Data): string[] =>
  typeof data !== "object" ? [String(data)] : "goto" in data ? [data.goto.target] : data.concat.map(String);

/** One table of nftables; empty if it does not exist. */
class Table {
  readonly #entries: Entry[];

  constructor(lab: Lab, node: string, prefix: string[], name: string) {
    if (!existsSync("/usr/sbin/nft")) throw new Error("the audit needs the program nft");
    const { code, stdout } = lab.exec(node, [...prefix, "nft", "-jn", "list", "table", "ip", name]);
    this.#entries = code === 0 ? (JSON.parse(stdout) as { nftables: Entry[] }).nftables : [];
  }

  /** The fields of each key of a map, and its value. */
  elements(name: string): [key: string[], value: string][] {
    const elem = this.#entries.find(({ map }) => map?.name === name)?.map?.elem ?? [];
    return elem.map(([key, value]) => [fieldsOf(key), fieldsOf(value).join()]);
  }

  /** The backends of a chain, sorted: `address`, or `address:target` for a published `port`. */
  backends(chain: string, port?: string): string[] {
    const translations = this.#entries.flatMap(({ rule }) =>
      rule?.chain === chain ? rule.expr.flatMap(({ dnat }) => dnat ?? []) : [],
    );
    const lookUp = ({ map }: Lookup): [string[], string][] => this.elements(map.data.slice(1));
    const backends = translations.flatMap(({ addr, port: to }) => {
      const target =
        typeof to === "object" ? lookUp(to).find(([[from]]) => from === port)?.[1] : (to ?? port);
      return lookUp(addr).map(([, address]) => (port ? `${address}:${target}` : address));
    });
    return [...new Set(backends)].sort();
  }
}

/** The backends of published ports in a node's rules, on all of its addresses together: `port/protocol` → `address:port`. */
export function balancerOf(lab: Lab, node: string): Map<string, string[]> {
  const table = new Table(lab, node, [], "creel");
  const ports = new Map<string, string[]>();
  for (const [key, chain] of ["ingress", "ingress_by_address"].flatMap((map) => table.elements(map))) {
    const [protocol = "", port] = key.slice(-2);
    const name = `${port}/${PROTOCOLS[protocol]}`;
    const backends = [...(ports.get(name) ?? []), ...table.backends(chain, port)];
    if (backends.length > 0) ports.set(name, backends.sort());
  }
  return ports;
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
  for (const [namespace, name = ""] of [...tables, [`/proc/${pid}/ns/net`, "creel"]]) {
    const table = new Table(lab, node, ["nsenter", `--net=${namespace}`], name);
    for (const [[vip = ""], chain] of table.elements("vips")) {
      const backends = table.backends(chain);
      if (backends.length > 0) all.set(vip, backends);
    }
  }
  return all;
}
