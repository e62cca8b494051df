// Dynamic updates (RFC 2136), as BIND, Knot and PowerDNS accept them.
import type { Answer } from "dns-packet";
import { type AddressType, typeOf } from "../addresses.ts";
import { type DnsResponse, nameServer } from "./name-server.ts";
import {
  aliasError,
  type DnsProvider,
  type DnsRecord,
  normalized,
  type ProviderContext,
  zoneFinder,
} from "./provider.ts";

const OPCODE_UPDATE = 5 << 11;
const TYPE_CODES = { A: 1, AAAA: 28, ANY: 255 };

/** Stands for all records of a type. The encoder leaves the data empty only for types that it does not know. */
const wholeSet = (name: string, type: keyof typeof TYPE_CODES): Answer =>
  ({
    name,
    type: `UNKNOWN_${TYPE_CODES[type]}`,
    class: "ANY",
    ttl: 0,
    data: Buffer.alloc(0),
  }) as unknown as Answer;

function requireSuccess({ rcode }: DnsResponse): void {
  if (rcode === "NXRRSET") throw new Error("its records were changed during the update");
  if (rcode !== "NOERROR")
    throw new Error(
      `the name server responds with ${rcode}: check that the key may update A and AAAA records`,
    );
}

/** The provider for a primary name server, configured by the same environment variables as lego. */
export function rfc2136(context: ProviderContext): DnsProvider {
  const send = nameServer(context);
  const update = (zone: string, prerequisites: Answer[], changes: Answer[]): Promise<DnsResponse> =>
    send({
      flags: OPCODE_UPDATE,
      questions: [{ name: zone, type: "SOA" }],
      answers: prerequisites,
      authorities: changes,
    });

  async function query(name: string, type: AddressType | "SOA"): Promise<Answer[]> {
    const { flag_aa, rcode, answers = [] } = await send({ questions: [{ name, type }] });
    if (!flag_aa) throw new Error(`the name server is not authoritative for ${name} (${rcode})`);
    return answers.filter((answer) => answer.name.toLowerCase() === name);
  }

  const zoneOf = zoneFinder(
    async (name) => (await query(name, "SOA")).find(({ type }) => type === "SOA")?.name,
  );

  async function recordsOf(zone: string, host: string): Promise<DnsRecord[]> {
    // A query for a name that does not exist gets a wildcard's records. The prerequisite of an empty update ignores wildcards.
    const exists = await update(zone, [wholeSet(host, "ANY")], []);
    if (exists.rcode === "NXDOMAIN") return [];
    requireSuccess(exists);
    return [...(await query(host, "A")), ...(await query(host, "AAAA"))].flatMap((answer) => {
      if (answer.type === "CNAME") throw aliasError(answer.data);
      return answer.type === "A" || answer.type === "AAAA"
        ? { address: normalized(answer.data), ttl: answer.ttl }
        : [];
    });
  }

  return {
    async read(name) {
      const zone = await zoneOf(name);
      const records = await recordsOf(zone, name);
      const before = records.map(({ address }) => address);
      return {
        records,
        // One transaction, which the server refuses if the sets that it replaces have changed since they were read.
        async write({ types, addresses, ttl }) {
          const encoded = (list: string[], seconds: number): Answer[] =>
            list
              .map((data) => ({ name, type: typeOf(data), ttl: seconds, data }))
              .filter(({ type }) => types.includes(type));
          const deletions = types
            .filter((type) => before.map(typeOf).includes(type))
            .map((type) => wholeSet(name, type));
          requireSuccess(await update(zone, encoded(before, 0), [...deletions, ...encoded(addresses, ttl)]));
        },
      };
    },
  };
}
