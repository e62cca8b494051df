// Brings the records of one host up to date.
import { isDeepStrictEqual } from "node:util";
import { CreelError, type Millis } from "@creel/shared";
import type { CachedAddress, PublishedHost } from "@creel/shared/gen/cluster/v1/dns.ts";
import { type WithMeta, write } from "@creel/shared/kind";
import { PUBLISHED_HOSTS } from "@creel/shared/kinds/dns";
import type { ControllerContext } from "../../../orchestration/controllers/controller.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { type AddressType, addressSet, ofType, ownAddresses, typeOf } from "./addresses.ts";
import { desiredAddresses } from "./desired.ts";
import { isLeaderIsolated, nodeHealth } from "./health.ts";
import type { DnsProvider, DnsRecord } from "./providers/provider.ts";

const TYPES: AddressType[] = ["A", "AAAA"];

/** How a host's records at the provider differ from what they should be. */
interface Comparison {
  /** The cluster's own addresses in the records. */
  current: string[];
  /** The addresses that someone else has put there. They are never removed. */
  foreign: string[];
  /** The cluster's addresses that the records should have. */
  desired: string[];
  /** The cluster's records whose TTL is not the host's. */
  withOtherTtl: DnsRecord[];
  outdatedTypes: AddressType[];
}

/**
 * Reads the records, and changes what differs. Throws `out_of_sequence` if a request changes the host meanwhile.
 *
 * Every address is stored as claimed before it is written to the provider. The commit proves that this manager is still the
 * leader. If it fails between the provider's write and the final save, the next leader still recognizes the records as the
 * cluster's own, and does not keep them as foreign.
 */
export async function syncHost(
  context: ControllerContext,
  host: PublishedHost,
  provider: DnsProvider,
): Promise<void> {
  const snapshot = await provider.read(host.id);
  const view = context.view();
  if (isLeaderIsolated(view)) return;
  const comparison = compare(view, host, snapshot.records, context.clock.now());
  const { current, foreign, desired, outdatedTypes } = comparison;
  // Without any desired address, the records stay as they are.
  if (outdatedTypes.length > 0 && desired.length > 0) {
    const claimed = addressSet([...host.claimed, ...current, ...desired]);
    await save(context, { ...latest(context, host), claimed });
    context.signal.throwIfAborted();
    await snapshot.write({ types: outdatedTypes, addresses: [...desired, ...foreign], ttl: host.ttl });
    if (!isDeepStrictEqual(current, desired))
      context.logger.info({ host: host.id, before: current, addresses: desired }, "changed DNS records");
  }
  const before = latest(context, host);
  const after = { ...before, ...syncedState(host, before, comparison, Math.round(context.clock.now())) };
  if (!isDeepStrictEqual(before, after)) await save(context, after);
}

/** `found` is undefined if the provider cannot read records. They are then taken to be the stored ones, and always written. */
function compare(
  view: StoreView,
  host: PublishedHost,
  found: DnsRecord[] | undefined,
  now: Millis,
): Comparison {
  const { ttl } = host;
  const own = ownAddresses(view, host);
  const records = found ?? host.addresses.map((address) => ({ address, ttl }));
  const present = addressSet(records.map(({ address }) => address));
  const current = present.filter((address) => own.has(address));
  const foreign = present.filter((address) => !own.has(address));
  const desired = desiredAddresses(nodeHealth(view, now), { ...host, addresses: current });
  const withOtherTtl = records.filter((record) => own.has(record.address) && (record.ttl ?? ttl) !== ttl);
  const isOutdated = (type: AddressType): boolean =>
    !isDeepStrictEqual(ofType(current, type), ofType(desired, type)) ||
    withOtherTtl.some(({ address }) => typeOf(address) === type);
  return { current, foreign, desired, withOtherTtl, outdatedTypes: found ? TYPES.filter(isOutdated) : TYPES };
}

/** What to store after a sync. `stored` is the latest version of `host`, with the claims of this sync. */
function syncedState(
  host: PublishedHost,
  stored: PublishedHost,
  { desired, foreign, withOtherTtl }: Comparison,
  now: Millis,
): Omit<Partial<PublishedHost>, "meta"> {
  const removed = [...stored.addresses, ...stored.claimed]
    .filter((address) => !desired.includes(address))
    .map((address) => ({ address, ttl: host.ttl }));
  return {
    synced: true,
    addresses: desired,
    claimed: [],
    foreign,
    cached: stillCached(host, [...withOtherTtl, ...removed], now),
    error: "",
    since: foreign.length > 0 ? stored.since || now : 0,
  };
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

/** The stored host. Throws `out_of_sequence` if a request has changed or removed it since `host` was read. */
function latest({ view }: ControllerContext, { id, generation }: PublishedHost): WithMeta<PublishedHost> {
  const stored = view().of(PUBLISHED_HOSTS).get(id);
  if (stored?.generation !== generation) throw new CreelError("out_of_sequence");
  return stored;
}

function save(context: ControllerContext, host: WithMeta<PublishedHost>): Promise<void> {
  return context.propose([write([PUBLISHED_HOSTS.put(host, host.meta.version)])]);
}
