// Planned work on a node waits until DNS no longer sends visitors there.
import { type Millis, maxOf } from "@creel/shared";
import type { DnsWithdrawal } from "@creel/shared/api/dns";
import type { Procedure } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { StepHold } from "../../../control/proposal.ts";
import { isDown, type StoreView } from "../../../state/store/mod.ts";
import { addressesOf } from "./addresses.ts";
import { desiredAddresses } from "./desired.ts";
import { nodeHealth } from "./health.ts";
import { activeHosts } from "./hosts.ts";

/** Time allowed for the provider to apply a change, in addition to the TTL. */
const PROVIDER_SECONDS = 120;

/** Reports the progress of removing a paused or draining node's addresses from DNS. */
export function withdrawalOf(view: StoreView, nodeId: string, now: Millis): DnsWithdrawal {
  const [node, hosts] = [view.node(nodeId), activeHosts(view)];
  const result: DnsWithdrawal = { LimitSeconds: 0 };
  if (!node || isDown(node) || hosts.length === 0) return result;
  const [name, health] = [hostnameOf(node), nodeHealth(view, now)];
  for (const host of hosts) {
    const own = addressesOf(node, host);
    const desired = desiredAddresses(health, host);
    const published = own.filter(
      (each) => !host.synced || [...host.addresses, ...host.claimed].includes(each),
    );
    const cached = host.cached.filter(({ address, until }) => own.includes(address) && until > now);
    if (published.some((each) => !desired.includes(each)))
      result.Waiting = `${name} is still in the DNS records of ${host.id}${host.error && ` (${host.error})`}`;
    else if (cached.some(({ address }) => !desired.includes(address)))
      result.Waiting ??= `resolvers may have cached the address of ${name} for ${host.id}`;
    // an unpublished address counts too: without a pause, it may be added just before the node stops
    else if (own.length === 0) continue;
    if (published.some((each) => desired.includes(each)))
      result.Warning = `${name} stays in the DNS records of ${host.id}, as no other address can replace it`;
    result.LimitSeconds = maxOf(hosts.map(({ ttl }) => ttl)) + PROVIDER_SECONDS;
  }
  return result;
}

/** Holds the `traffic` step of a drain or retirement until the node is out of DNS, or the wait times out. */
export function holdForDns(
  { step, drain, heldSince }: Procedure,
  view: StoreView,
  now: Millis,
): StepHold | undefined {
  if (step !== "traffic" || !drain) return undefined;
  const { Waiting, Warning, LimitSeconds } = withdrawalOf(view, drain.request.nodeId, now);
  if (Waiting && now < (heldSince ?? now) + (drain.request.dnsWait ?? LimitSeconds * 1000))
    return `waiting, as ${Waiting}`;
  const warning = Waiting ? `continuing although ${Waiting}` : Warning;
  return warning ? { warning: `Warning: ${warning}` } : undefined;
}
