// The DNS providers of domains: for certificates by DNS-01, and for published records.

import { CreelError, conflict, invalid } from "@creel/shared";
import type { DnsDomain, HttpSettings } from "@creel/shared/gen/cluster/v1/routes.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { PUBLISHED_HOSTS } from "@creel/shared/kinds/dns";
import { ACME_CERTIFICATES, HTTP_SETTINGS, httpSettings } from "@creel/shared/kinds/routes";
import { hostName } from "@creel/shared/policy";
import type { Proposal, RequestContext } from "../../../control/proposal.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { throwInvalid } from "./writes.ts";

const MAX_DOMAINS = 100;
const MAX_ENVIRONMENT_BYTES = 16_000;
/** Variables that could make lego do anything other than order the certificate. */
const RESERVED = /^(PATH|HOME|LD_.*|LEGO_(?!DISABLE_CNAME_SUPPORT$|EXPERIMENTAL_|DEBUG_).*)$/;

function closestDomain(domains: DnsDomain[], host: string): DnsDomain | undefined {
  const enclosing = domains.filter(({ name }) => `.${host}`.endsWith(`.${name}`));
  return enclosing.sort((a, b) => b.name.length - a.name.length)[0];
}

/** The most specific domain that contains the host and is configured for DNS-01. */
export function dnsDomainOf({ dnsDomains }: HttpSettings, host: string): DnsDomain | undefined {
  const forCertificates = dnsDomains.filter(({ recordsOnly }) => !recordsOnly);
  return closestDomain(forCertificates, host);
}

/** Apart from `program`, these are lego's codes, so that one setting serves certificates and records. */
const RECORD_PROVIDERS = ["cloudflare", "hetzner", "rfc2136", "dnsupdate", "program"] as const;
/** A provider through which Creel can change A and AAAA records. */
export type RecordProvider = (typeof RECORD_PROVIDERS)[number];

/** Undefined if the domain's provider is only for certificates. */
export function recordProviderOf({ provider, environment }: DnsDomain): RecordProvider | undefined {
  return environment.DNS_PROGRAM ? "program" : RECORD_PROVIDERS.find((each) => each === provider);
}

/** The most specific domain that contains the host and whose records Creel can change. */
export function recordsDomainOf({ dnsDomains }: HttpSettings, host: string): DnsDomain | undefined {
  return closestDomain(dnsDomains.filter(recordProviderOf), host);
}

/** Adds or replaces a domain. Failed orders for its hosts are retried immediately. */
export function setDnsDomain(given: DnsDomain, { view }: RequestContext): Proposal {
  const domain = { ...given, name: domainName(given.name) };
  check(domain);
  if (domain.recordsOnly && !recordProviderOf(domain))
    throw invalid("only cloudflare, hetzner, rfc2136 and program can publish records");
  const before = httpSettings(view);
  const others = before.dnsDomains.filter(({ name }) => name !== domain.name);
  if (others.length >= MAX_DOMAINS) throw invalid(`a cluster has at most ${MAX_DOMAINS} such domains`);
  const after = { ...before, dnsDomains: [...others, domain] };
  checkPublishedHosts(view, after);
  const retried = view
    .list(ACME_CERTIFICATES)
    .filter(({ id, failure }) => failure && dnsDomainOf(after, id) === domain)
    .map((stored) => ACME_CERTIFICATES.put({ ...stored, failure: undefined }));
  const warnings =
    before.acmeEmail === "" && !domain.recordsOnly
      ? ["no certificate is ordered until you run `creel swarm update --acme-email ADDRESS`"]
      : [];
  const settings = HTTP_SETTINGS.put(after, before.meta?.version ?? ABSENT);
  return { actions: [write([settings, ...retried])], id: domain.name, warnings };
}

export function removeDnsDomain(given: string, { view }: RequestContext): Proposal {
  const [id, before] = [domainName(given), httpSettings(view)];
  const dnsDomains = before.dnsDomains.filter(({ name }) => name !== id);
  if (dnsDomains.length === before.dnsDomains.length)
    throw CreelError.withText("no_such_route", `${id} is not among the domains of creel route dns ls`);
  checkPublishedHosts(view, { ...before, dnsDomains });
  const settings = HTTP_SETTINGS.put({ ...before, dnsDomains }, before.meta?.version ?? ABSENT);
  return { actions: [write([settings])], id, warnings: [] };
}

function checkPublishedHosts(view: StoreView, settings: HttpSettings): void {
  const orphan = view.list(PUBLISHED_HOSTS).find(({ id }) => !recordsDomainOf(settings, id));
  if (orphan)
    throw conflict(
      `no provider would be left for the records of ${orphan.id}: first run creel route dns unpublish ${orphan.id}`,
    );
}

/** Validates and normalizes a domain name. A leading `*.` is dropped. */
function domainName(text: string): string {
  const name = hostName(text.replace(/^\*\./, ""));
  if (name === undefined || name.startsWith("*")) throwInvalid(text, "a domain such as shop.example");
  return name;
}

function check({ provider, environment, resolvers }: DnsDomain): void {
  if (!/^[a-z0-9][a-z0-9-]{0,49}$/.test(provider) || provider === "manual")
    throw invalid(
      "the provider must be one of lego's codes, such as cloudflare or rfc2136; manual is not supported",
    );
  for (const [name, value] of Object.entries(environment)) {
    if (!/^[A-Za-z_]\w*$/.test(name) || value.includes("\0"))
      throw invalid("the provider's variables must be lines of NAME=VALUE");
    if (RESERVED.test(name)) throw invalid(`the variable ${name} is not a DNS provider setting`);
  }
  if (JSON.stringify([environment, resolvers]).length > MAX_ENVIRONMENT_BYTES)
    throw invalid(`the provider's variables have more than ${MAX_ENVIRONMENT_BYTES} characters`);
  const wrong = resolvers.find((each) => !/^([\w.-]+|\[[\da-fA-F:]+\])(:\d{1,5})?$/.test(each));
  if (wrong !== undefined) throwInvalid(wrong, "HOST or HOST:PORT");
}
