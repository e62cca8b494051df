// https://developers.cloudflare.com/api/resources/dns/subresources/records/
import { typeOf } from "../addresses.ts";
import { type JsonApi, jsonApi } from "./json-api.ts";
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

const BASE_URL = "https://api.cloudflare.com/client/v4";
/** The TTL "automatic" is written as 1. Proxied records can have no other. */
const AUTOMATIC = { value: 1, seconds: 300 };

interface CloudflareRecord {
  id: string;
  name: string;
  type: string;
  content: string;
  ttl: number;
  proxied?: boolean;
}

/** The Cloudflare provider, configured by the same environment variables as lego. */
export function cloudflare(context: ProviderContext): DnsProvider {
  const setting = (name: string): string | undefined => variable(context, `CLOUDFLARE_${name}`, `CF_${name}`);
  const [email, key] = [variable(context, "CLOUDFLARE_EMAIL", "CF_API_EMAIL"), setting("API_KEY")];
  const apiWith = (token: string | undefined): JsonApi =>
    jsonApi(
      context,
      setting("BASE_URL") ?? BASE_URL,
      !token && email && key
        ? { "x-auth-email": email, "x-auth-key": key }
        : { authorization: `Bearer ${token ?? missing("CF_DNS_API_TOKEN")}` },
    );
  const api = apiWith(setting("DNS_API_TOKEN"));
  const zoneApi = apiWith(setting("ZONE_API_TOKEN") ?? setting("DNS_API_TOKEN"));
  const zoneOf = zoneFinder(async (name) => {
    const { result } = await zoneApi<{ result: { id: string; status: string }[] }>(
      "GET",
      `/zones?name=${name}`,
    );
    return (result.find(({ status }) => status === "active") ?? result[0])?.id;
  });
  return {
    async read(host) {
      const path = `/zones/${await zoneOf(host)}/dns_records`;
      const { result } = await api<{ result: CloudflareRecord[] }>(
        "GET",
        `${path}?name.exact=${host}&per_page=1000`,
      );
      const named = result.filter(({ name }) => name === host);
      const alias = named.find(({ type }) => type === "CNAME");
      if (alias) throw aliasError(alias.content);
      const existing = named
        .filter(({ type }) => type === "A" || type === "AAAA")
        .map((record) => ({ ...record, content: normalized(record.content) }));
      return {
        records: existing.map(({ content, ttl, proxied }) => ({
          address: content,
          ttl: proxied ? undefined : ttl === AUTOMATIC.value ? AUTOMATIC.seconds : ttl,
        })),
        async write(change) {
          for (const batch of batchesFor(host, existing, change)) await api("POST", `${path}/batch`, batch);
        },
      };
    },
  };
}

/**
 * Cloudflare applies a batch's deletions first, and propagation is not atomic. Deletions therefore go in a second batch, so
 * that the name always has an address.
 */
function batchesFor(
  name: string,
  existing: CloudflareRecord[],
  { types, addresses, ttl }: RecordChange,
): object[] {
  const proxied = existing.some((record) => record.proxied);
  const posts = addresses
    .filter((address) => !existing.some(({ content }) => content === address))
    .map((content) => ({
      name,
      type: typeOf(content),
      content,
      proxied,
      ttl: proxied ? AUTOMATIC.value : ttl,
    }));
  const affected = existing.filter(({ content }) => types.includes(typeOf(content)));
  const patches = affected
    .filter((record) => addresses.includes(record.content) && !record.proxied && record.ttl !== ttl)
    .map(({ id, type }) => ({ id, name, type, ttl }));
  const deletes = affected.filter(({ content }) => !addresses.includes(content)).map(({ id }) => ({ id }));
  return [{ posts, patches }, { deletes }].filter((batch) => Object.values(batch).flat().length > 0);
}
