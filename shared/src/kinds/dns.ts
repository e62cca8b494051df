import { DnsHoldDown, PublishedHost } from "../gen/creel/cluster/v1/dns.ts";
import type { Feature } from "../release/features.ts";
import { defineKind, type Kind } from "./kind.ts";

/** Host names whose records follow the healthy nodes. */
export const PUBLISHED_HOSTS: Kind<PublishedHost> = defineKind("published-host", PublishedHost);
/** Nodes whose return to DNS is delayed. */
export const DNS_HOLD_DOWNS: Kind<DnsHoldDown> = defineKind("dns-hold-down", DnsHoldDown);
/** The feature level that managers need for both kinds. */
export const DNS_RECORDS: Feature = { what: "publishing DNS records", level: 4 };
