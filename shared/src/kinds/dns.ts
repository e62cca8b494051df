import { DnsHoldDown, PublishedHost } from "../gen/creel/cluster/v1/dns.ts";
import { defineKind, type Kind } from "./kind.ts";

/** Host names whose records follow the healthy nodes. */
export const PUBLISHED_HOSTS: Kind<PublishedHost> = defineKind("published-host", PublishedHost);
/** Nodes whose return to DNS is delayed. */
export const DNS_HOLD_DOWNS: Kind<DnsHoldDown> = defineKind("dns-hold-down", DnsHoldDown);
