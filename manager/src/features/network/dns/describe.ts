// Describes published hosts for `route dns status`, `status` and `why route`.
import { isDeepStrictEqual } from "node:util";
import { type Millis, minOf } from "@creel/shared";
import type { PublishedHost as HostStatus } from "@creel/shared/api/dns";
import type { PublishedHost } from "@creel/shared/gen/cluster/v1/dns.ts";
import { PUBLISHED_HOSTS } from "@creel/shared/kinds/dns";
import { hostnameOf } from "@creel/shared/node-name";
import { newCause } from "../../../diagnostics/causes/format.ts";
import type { DetectedProblem, DiagnosticContext } from "../../../diagnostics/causes/problem.ts";
import { clusterSubject } from "../../../diagnostics/status/nodes.ts";
import type { HostExplanation } from "../../../feature.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { isRehearsal, writerOf } from "../../volume-inventory/recovery.ts";
import { addressesOf, isExcluded } from "./addresses.ts";
import { desiredAddresses } from "./desired.ts";
import { isLeaderIsolated, type NodeHealth, nodeHealth } from "./health.ts";
import { coveringHost } from "./hosts.ts";

/** Transient provider failures are common, and are urgent only if a record points to a dead node. */
const ALERT_DELAY_MS = { warning: 5 * 60_000, critical: 30_000 };
const MAX_CAUSES = 4;

const publishCommand = (id: string): string =>
  `creel route dns publish ${id.startsWith("*") ? `'${id}'` : id}`;

/** Lists the records that point to no known node, with the command that replaces them. */
export function describeForeignRecords(id: string, addresses: string[]): string {
  return `${id} has records that point to no known node (${addresses.join(", ")}): to remove them, run ${publishCommand(id)} --replace ${addresses.join(",")}`;
}

function problemOf(view: StoreView, host: PublishedHost, health: NodeHealth[]): string | undefined {
  const { id, error, foreign } = host;
  if (host.writer !== writerOf(view))
    return `this cluster was restored from a backup: to point ${id} at it, run ${publishCommand(id)}`;
  if (isLeaderIsolated(view))
    return "the leader has lost most nodes at once, and may be the one that is cut off: if they are really down, drain or remove them";
  if (error) return `cannot update ${id}: ${error}`;
  if (foreign.length > 0) return describeForeignRecords(id, foreign);
  const usable = health.filter(({ state }) => state !== "out").flatMap(({ node }) => addressesOf(node, host));
  if (usable.length === 0 || desiredAddresses(health, host).some((address) => !usable.includes(address)))
    return `${id} keeps its last records, as no running node has an address to replace them`;
  return undefined;
}

/** A host as the REST API shows it. */
export function hostStatus(view: StoreView, host: PublishedHost, health: NodeHealth[]): HostStatus {
  const problem = problemOf(view, host, health);
  const isSynced = host.synced && isDeepStrictEqual(desiredAddresses(health, host), host.addresses);
  const omitted = health.flatMap(({ node, reason }) => {
    const own = addressesOf(node, host);
    if (isExcluded(node) || own.some((address) => host.addresses.includes(address))) return [];
    return { Node: hostnameOf(node), Reason: own.length > 0 ? reason : "its public address is unknown" };
  });
  return {
    Name: host.id,
    TTL: host.ttl,
    Private: host.isPrivate,
    State: problem ? "failed" : isSynced ? "synced" : "updating",
    Addresses: host.addresses,
    Omitted: omitted.sort((a, b) => (a.Node < b.Node ? -1 : 1)),
    ...(problem && { Error: problem }),
  };
}

/** Explains a name's DNS records for `why route`; undefined if the name is not published. */
export function explainRecords(view: StoreView, name: string, now: Millis): HostExplanation | undefined {
  const host = coveringHost(view, name);
  if (!host) return undefined;
  const { Error: error, Omitted } = hostStatus(view, host, nodeHealth(view, now));
  const omitted = Omitted.map(({ Node, Reason }) => `${Node} is not in the DNS records: ${Reason}`);
  return {
    summary: `Creel has published ${host.addresses.join(", ") || "no address"} for ${host.id}, with a TTL of ${host.ttl} s`,
    causes: (error ? [error, ...omitted] : omitted).map((text) => newCause("dns", 0, text)),
  };
}

/** One problem for all hosts, as they usually share a provider. */
export function dnsProblems({ view, now }: DiagnosticContext): DetectedProblem[] {
  const hosts = view.list(PUBLISHED_HOSTS);
  if (hosts.length === 0 || isRehearsal(view)) return [];
  const health = nodeHealth(view, now);
  const failing = hosts.filter((host) => problemOf(view, host, health));
  const [first] = failing;
  if (!first) return [];
  const dead = health.filter(
    ({ node, state }) =>
      state === "out" &&
      failing.some((host) => addressesOf(node, host).some((each) => host.addresses.includes(each))),
  );
  const severity = dead.length > 0 ? "critical" : "warning";
  const names = failing.length > 1 ? `${first.id} and ${failing.length - 1} more` : first.id;
  return [
    {
      ID: "dns-records",
      Kind: "dns-failed",
      Severity: severity,
      Subject: clusterSubject(view),
      Summary: `the DNS records of ${names} do not follow the healthy nodes`,
      since: minOf(failing.map(({ since, meta }) => since || dead[0]?.node.status?.since || meta.updatedAt)),
      alertDelay: ALERT_DELAY_MS[severity],
      causes: () =>
        [...new Set(failing.flatMap((host) => problemOf(view, host, health) ?? []))].slice(0, MAX_CAUSES),
    },
  ];
}
