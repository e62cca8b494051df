import { CreelError, conflict, invalid } from "@creel/shared";
import { PublishedHost, type PublishHost } from "@creel/shared/gen/cluster/v1/dns.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { DnsDomain } from "@creel/shared/gen/cluster/v1/routes.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { DNS_HOLD_DOWNS, PUBLISHED_HOSTS } from "@creel/shared/kinds/dns";
import { httpSettings } from "@creel/shared/kinds/routes";
import { hostnameOf } from "@creel/shared/node-name";
import { hostName } from "@creel/shared/policy";
import { canonicalAddress, PUBLIC_ADDRESS_LABEL } from "@creel/shared/public-address";
import type { Proposal, RequestContext } from "../../../control/proposal.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { isRehearsal, writerOf } from "../../volume-inventory/recovery.ts";
import { recordsDomainOf } from "../sites/dns-domains.ts";
import { throwInvalid } from "../sites/writes.ts";
import { addressesOf, addressSet, isExcluded } from "./addresses.ts";
import { minimumTtl } from "./providers/choice.ts";

const MAX_HOSTS = 100;
const MAX_REPLACED = 200;
const DEFAULT_TTL = 60;
const MAX_TTL = 3_600;
const LABEL_ADVICE = `creel node update --label-add ${PUBLIC_ADDRESS_LABEL}=ADDRESS NODE`;

/** Checks a request, and returns the host as it would be stored, with the domain that has its provider. */
export function requestedHost(
  request: PublishHost,
  view: StoreView,
): { host: PublishedHost; domain: DnsDomain } {
  const id = hostName(request.host) ?? throwInvalid(request.host, "a host name");
  if (isRehearsal(view)) throw conflict("a rehearsal changes no DNS records");
  const domain = recordsDomainOf(httpSettings(view), id);
  if (!domain)
    throw invalid(
      `no provider can change the records of ${id}: name cloudflare, hetzner, rfc2136 or program with creel route dns add`,
    );
  const stored = view.of(PUBLISHED_HOSTS).get(id);
  if (!stored && view.of(PUBLISHED_HOSTS).size >= MAX_HOSTS)
    throw invalid(
      `a cluster publishes at most ${MAX_HOSTS} names: make further ones CNAMEs, or use a wildcard`,
    );
  if (request.replace.length > MAX_REPLACED)
    throw invalid(`at most ${MAX_REPLACED} addresses can be replaced`);
  const replaced = request.replace.map(
    (each) => canonicalAddress(each) ?? throwInvalid(each, "an IP address"),
  );
  const before = stored ?? PublishedHost.fromPartial({ id, ttl: DEFAULT_TTL });
  const host: PublishedHost = {
    ...before,
    ttl: request.ttl ?? before.ttl,
    isPrivate: request.isPrivate ?? before.isPrivate,
    generation: before.generation + 1,
    writer: writerOf(view),
    synced: false,
    claimed: addressSet([...before.claimed, ...replaced]),
    foreign: [],
    error: "",
  };
  if (host.ttl < minimumTtl(domain) || host.ttl > MAX_TTL)
    throw invalid(`with ${domain.provider}, the TTL must be between ${minimumTtl(domain)}s and 1h`);
  if (view.nodes().every((node) => addressesOf(node, host).length === 0))
    throw invalid(
      `no node has a public address: behind NAT, run ${LABEL_ADVICE}; for visitors in the cluster's own network, use --private`,
    );
  return { host, domain };
}

/** Adds or updates a published host. Also clears all hold-downs, so that recovered nodes are published again immediately. */
export function publishHost(request: PublishHost, { view }: RequestContext): Proposal {
  const { host } = requestedHost(request, view);
  const lacksAddress = (node: Node): boolean => !isExcluded(node) && addressesOf(node, host).length === 0;
  const lacking = view.nodes().filter(lacksAddress).map(hostnameOf).sort();
  const released = view.list(DNS_HOLD_DOWNS).map(({ id }) => DNS_HOLD_DOWNS.remove(id));
  return {
    actions: [write([PUBLISHED_HOSTS.put(host, host.meta?.version ?? ABSENT), ...released])],
    id: host.id,
    warnings:
      lacking.length > 0 ? [`no public address is known for ${lacking.join(", ")}: run ${LABEL_ADVICE}`] : [],
  };
}

/** Stops updating a host. Its records stay. */
export function unpublishHost(given: string, { view }: RequestContext): Proposal {
  const id = hostName(given) ?? throwInvalid(given, "a host name");
  if (!view.of(PUBLISHED_HOSTS).get(id))
    throw CreelError.withText("no_such_route", `${id} is not published: see creel route dns status`);
  return { actions: [write([PUBLISHED_HOSTS.remove(id)])], id, warnings: [] };
}
