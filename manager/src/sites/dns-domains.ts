// The domains whose hosts get their certificates by DNS-01.
import { CreelError, invalid } from "@creel/shared";
import type { DnsDomain, HttpSettings } from "@creel/shared/gen/cluster/v1/routes.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { ACME_CERTIFICATES, HTTP_SETTINGS, httpSettings } from "@creel/shared/kinds/routes";
import { hostName } from "@creel/shared/route-labels";
import type { Proposal, RequestContext } from "../control/proposal.ts";

const MAX_DOMAINS = 100;
const MAX_ENVIRONMENT_BYTES = 16_000;
/** They would make lego do something else than order this certificate. */
const RESERVED = /^(PATH|HOME|LD_.*|LEGO_(?!DISABLE_CNAME_SUPPORT$|EXPERIMENTAL_|DEBUG_).*)$/;

const isWithin = (host: string, domain: string): boolean => `.${host}`.endsWith(`.${domain}`);

/** The longest of those that contain the host. */
export function dnsDomainOf({ dnsDomains }: HttpSettings, host: string): DnsDomain | undefined {
  return dnsDomains
    .filter(({ name }) => isWithin(host, name))
    .sort((a, b) => b.name.length - a.name.length)[0];
}

/** Adds or replaces a domain. Its hosts whose orders have failed are tried again at once. */
export function setDnsDomain(given: DnsDomain, { view }: RequestContext): Proposal {
  const domain = { ...given, name: domainName(given.name) };
  check(domain);
  const before = httpSettings(view);
  const others = before.dnsDomains.filter(({ name }) => name !== domain.name);
  if (others.length >= MAX_DOMAINS) throw invalid(`a cluster has at most ${MAX_DOMAINS} such domains`);
  const after = { ...before, dnsDomains: [...others, domain] };
  const retried = view
    .of(ACME_CERTIFICATES)
    .list()
    .filter(({ id, failure }) => failure && dnsDomainOf(after, id) === domain)
    .map((stored) => ACME_CERTIFICATES.put({ ...stored, failure: undefined }));
  const warnings =
    before.acmeEmail === ""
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
  const settings = HTTP_SETTINGS.put({ ...before, dnsDomains }, before.meta?.version ?? ABSENT);
  return { actions: [write([settings])], id, warnings: [] };
}

/** `*.shop.example` means the domain too. */
function domainName(text: string): string {
  const name = hostName(text.replace(/^\*\./, ""));
  if (name === undefined || name.startsWith("*"))
    throw invalid(`${JSON.stringify(text.slice(0, 100))} is not a domain such as shop.example`);
  return name;
}

function check({ provider, environment, resolvers }: DnsDomain): void {
  if (!/^[a-z0-9][a-z0-9-]{0,49}$/.test(provider) || provider === "manual")
    throw invalid("the provider is one of lego's codes, such as cloudflare or rfc2136, and not manual");
  for (const [name, value] of Object.entries(environment)) {
    if (!/^[A-Za-z_]\w*$/.test(name) || value.includes("\0"))
      throw invalid("the provider's variables are lines of NAME=VALUE");
    if (RESERVED.test(name)) throw invalid(`the variable ${name} is no setting of a provider`);
  }
  if (JSON.stringify([environment, resolvers]).length > MAX_ENVIRONMENT_BYTES)
    throw invalid(`the provider's variables have more than ${MAX_ENVIRONMENT_BYTES} characters`);
  const wrong = resolvers.find((each) => !/^([\w.-]+|\[[\da-fA-F:]+\])(:\d{1,5})?$/.test(each));
  if (wrong !== undefined) throw invalid(`${JSON.stringify(wrong.slice(0, 100))} is not HOST or HOST:PORT`);
}
