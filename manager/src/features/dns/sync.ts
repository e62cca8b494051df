// Brings the records of one host up to date.
import { isDeepStrictEqual } from "node:util";
import { CreelError, type Millis } from "@creel/shared";
import type { CachedAddress, PublishedHost } from "@creel/shared/gen/cluster/v1/dns.ts";
import { type WithMeta, write } from "@creel/shared/kind";
import { PUBLISHED_HOSTS } from "@creel/shared/kinds/dns";
import type { ControllerContext } from "../../orchestration/controllers/controller.ts";
import { type AddressType, addressSet, ofType, ownAddresses, typeOf } from "./addresses.ts";
import { desiredAddresses } from "./desired.ts";
import { isLeaderIsolated, nodeHealth } from "./health.ts";
import type { DnsProvider, DnsRecord } from "./providers/provider.ts";

const TYPES: AddressType[] = ["A", "AAAA"];

/** Reads the records, and changes what differs. Throws `out_of_sequence` if a request changes the host meanwhile. */
export async function syncHost(
  context: ControllerContext,
  host: PublishedHost,
  provider: DnsProvider,
): Promise<void> {
  const { clock } = context;
  const { ttl } = host;
  const snapshot = await provider.read(host.id);
  const view = context.view();
  if (isLeaderIsolated(view)) return;
  const own = ownAddresses(view, host);
  const records = snapshot.records ?? host.addresses.map((address) => ({ address, ttl }));
  const present = addressSet(records.map(({ address }) => address));
  const current = present.filter((address) => own.has(address));
  const foreign = present.filter((address) => !own.has(address));
  const addresses = desiredAddresses(nodeHealth(view, clock.now()), { ...host, addresses: current });
  const otherTtl = records.filter((record) => own.has(record.address) && (record.ttl ?? ttl) !== ttl);
  const types = TYPES.filter(
    (type) =>
      !snapshot.records ||
      !isDeepStrictEqual(ofType(current, type), ofType(addresses, type)) ||
      otherTtl.some(({ address }) => typeOf(address) === type),
  );
  if (types.length > 0 && addresses.length > 0) {
    // Claim the addresses before writing. The commit proves that this manager is still the leader, and lets the next leader
    // recognize the records as the cluster's own.
    const claimed = addressSet([...host.claimed, ...current, ...addresses]);
    await save(context, { ...latest(context, host), claimed });
    context.signal.throwIfAborted();
    await snapshot.write({ types, addresses: [...addresses, ...foreign], ttl });
    if (!isDeepStrictEqual(current, addresses))
      context.logger.info({ host: host.id, before: current, addresses }, "changed DNS records");
  }
  const now = Math.round(clock.now());
  const before = latest(context, host);
  const removed = [...before.addresses, ...before.claimed].filter((address) => !addresses.includes(address));
  const cached = stillCached(host, [...otherTtl, ...removed.map((address) => ({ address, ttl }))], now);
  const since = foreign.length > 0 ? before.since || now : 0;
  const after = { ...before, synced: true, addresses, claimed: [], foreign, cached, error: "", since };
  if (!isDeepStrictEqual(before, after)) await save(context, after);
}

/** Stores why a host's records could not be updated. */
export async function recordFailure(
  context: ControllerContext,
  host: PublishedHost,
  error: string,
): Promise<void> {
  const before = latest(context, host);
  if (before.error !== error)
    await save(context, { ...before, error, since: before.since || Math.round(context.clock.now()) });
}

/** The replaced addresses that resolvers may still have cached, each with its latest expiry. */
function stillCached({ cached }: PublishedHost, replaced: DnsRecord[], now: Millis): CachedAddress[] {
  const all = [...cached, ...replaced.map(({ address, ttl = 0 }) => ({ address, until: now + ttl * 1000 }))]
    .filter(({ until }) => until > now)
    .sort((a, b) => a.until - b.until);
  return [...new Map(all.map((each) => [each.address, each])).values()];
}

function latest({ view }: ControllerContext, { id, generation }: PublishedHost): WithMeta<PublishedHost> {
  const stored = view().of(PUBLISHED_HOSTS).get(id);
  if (stored?.generation !== generation) throw new CreelError("out_of_sequence");
  return stored;
}

function save(context: ControllerContext, host: WithMeta<PublishedHost>): Promise<void> {
  return context.propose([write([PUBLISHED_HOSTS.put(host, host.meta.version)])]);
}
