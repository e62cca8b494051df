// The DNS provider interface, and helpers for its implementations.
import { readFileSync } from "node:fs";
import type { Clock } from "@creel/shared";
import { canonicalAddress } from "@creel/shared/public-address";
import { textOf } from "@creel/shared/text";
import type { Proxies } from "../../../../cluster/outbound.ts";
import type { Web } from "../../sites/web.ts";
import type { AddressType } from "../addresses.ts";
import { suffixesOf } from "../hosts.ts";

/** For one request to a provider. */
export const TIMEOUT_MS = 10_000;

/** An A or AAAA record. */
export interface DnsRecord {
  address: string;
  /** Undefined if the provider chooses it. */
  ttl: number | undefined;
}

/** The new state of a name. */
export interface RecordChange {
  /** The record sets that differ. Others must not be touched. */
  types: AddressType[];
  /** All desired addresses, both IPv4 and IPv6. */
  addresses: string[];
  ttl: number;
}

/** The records of a name at one time. */
export interface RecordSnapshot {
  /** Undefined if the provider cannot read records. */
  records: DnsRecord[] | undefined;
  /** Must never leave the name without addresses, even briefly. */
  write(change: RecordChange): Promise<void>;
}

/** Access to the zones of one domain. */
export interface DnsProvider {
  /** Throws if the name is a CNAME. */
  read(host: string): Promise<RecordSnapshot>;
}

/** The configuration and dependencies of a provider. */
export interface ProviderContext {
  environment: Record<string, string>;
  web: Web;
  proxies(): Proxies;
  clock: Clock;
  signal: AbortSignal;
}

/** The provider's rate limit is exceeded; no requests should be sent for `waitMs`. */
export class RateLimited extends Error {
  readonly waitMs: number;

  constructor(waitMs: number) {
    super("the provider's rate limit is exceeded");
    this.waitMs = waitMs;
  }
}

/** The first of these variables that is set. As for lego, `NAME_FILE` names a file with the value. */
export function variable({ environment }: ProviderContext, ...names: string[]): string | undefined {
  for (const name of names) {
    const file = environment[`${name}_FILE`];
    const value = environment[name] || (file && textOf(readFileSync(file), file).trim());
    if (value) return value;
  }
  return undefined;
}

/** Throws the error for a missing required variable. */
export function missing(name: string): never {
  throw new Error(`the variable ${name} is not set: put it into the --env-file of creel route dns add`);
}

/** The error for a name that is a CNAME. */
export function aliasError(target: string): Error {
  return new Error(`it is a CNAME for ${target}: publish that name, or delete the CNAME first`);
}

/** Converts an address from a provider to canonical form. */
export const normalized = (address: string): string => canonicalAddress(address) ?? address;

/** Finds and caches the closest enclosing zone of each host. `lookUp` returns the zone with exactly the given name, if any. */
export function zoneFinder<Zone>(
  lookUp: (name: string) => Promise<Zone | undefined>,
): (host: string) => Promise<Zone> {
  const known = new Map<string, Zone | undefined>();
  return async (host) => {
    for (const name of suffixesOf(host.replace(/^\*\./, ""))) {
      if (!known.has(name)) known.set(name, await lookUp(name));
      const zone = known.get(name);
      if (zone !== undefined) return zone;
    }
    throw new Error("the provider has no zone for this name, or the credentials give no access to it");
  };
}
