// https://docs.hetzner.cloud/reference/cloud#zone-rrsets
import { isDeepStrictEqual } from "node:util";
import { sleep } from "@creel/shared";
import { addressSet, ofType } from "../addresses.ts";
import { jsonApi } from "./json-api.ts";
import {
  aliasError,
  type DnsProvider,
  missing,
  normalized,
  type ProviderContext,
  type RecordChange,
  variable,
  zoneFinder,
} from "./provider.ts";

const BASE_URL = "https://api.hetzner.cloud/v1";
const POLL_MS = 2_000;
const MAX_POLLS = 30;

interface Zone {
  id: number;
  name: string;
  ttl: number;
}
interface RRSet {
  name: string;
  type: string;
  /** Null means the zone's default TTL. */
  ttl: number | null;
  records: { value: string; comment?: string }[];
}
interface ActionReply {
  action: { id: number; status: "running" | "success" | "error"; error: { message: string } | null };
}

/** The Hetzner Cloud provider, configured by the same environment variable as lego. */
export function hetzner(context: ProviderContext): DnsProvider {
  const token = variable(context, "HETZNER_API_TOKEN") ?? missing("HETZNER_API_TOKEN");
  const api = jsonApi(context, variable(context, "HCLOUD_ENDPOINT") ?? BASE_URL, {
    authorization: `Bearer ${token}`,
  });
  const zoneOf = zoneFinder(async (name) =>
    (await api<{ zones: Zone[] }>("GET", `/zones?name=${name}`)).zones.find((zone) => zone.name === name),
  );

  /** Submits a change and polls the resulting asynchronous action, which can still fail. */
  async function runAction(method: "POST" | "DELETE", path: string, body?: object): Promise<void> {
    let { action } = await api<ActionReply>(method, path, body);
    for (let polls = 0; action.status === "running" && polls < MAX_POLLS; polls++) {
      await sleep(context.clock, POLL_MS, context.signal);
      ({ action } = await api<ActionReply>("GET", `/zones/actions/${action.id}`));
    }
    if (action.status !== "success")
      throw new Error(
        `Hetzner has not applied the change: ${action.error?.message ?? "it is still running"}`,
      );
  }

  async function update(
    path: string,
    name: string,
    sets: RRSet[],
    { types, addresses, ttl }: RecordChange,
  ): Promise<void> {
    for (const type of types) {
      const set = sets.find((each) => each.type === type);
      const before = new Map(set?.records.map((record) => [normalized(record.value), record]));
      const values = addressSet(ofType(addresses, type));
      const records = values.map((value) => before.get(value) ?? { value });
      const setPath = `${path}/${name}/${type}`;
      if (!set) await runAction("POST", path, { name, type, ttl, records });
      else if (records.length === 0) await runAction("DELETE", setPath);
      else {
        if (!isDeepStrictEqual(values, addressSet([...before.keys()])))
          await runAction("POST", `${setPath}/actions/set_records`, { records });
        if (set.ttl !== ttl) await runAction("POST", `${setPath}/actions/change_ttl`, { ttl });
      }
    }
  }

  return {
    async read(host) {
      const zone = await zoneOf(host);
      const name = host === zone.name ? "@" : host.slice(0, -zone.name.length - 1);
      const path = `/zones/${zone.id}/rrsets`;
      const { rrsets } = await api<{ rrsets: RRSet[] }>("GET", `${path}?name=${encodeURIComponent(name)}`);
      const sets = rrsets.filter((set) => set.name === name);
      const alias = sets.find(({ type }) => type === "CNAME")?.records[0];
      if (alias) throw aliasError(alias.value);
      return {
        records: sets
          .filter(({ type }) => type === "A" || type === "AAAA")
          .flatMap(({ records, ttl }) =>
            records.map(({ value }) => ({ address: normalized(value), ttl: ttl ?? zone.ttl })),
          ),
        write: (change) => update(path, name, sets, change),
      };
    },
  };
}
