// Selects the DNS provider implementation for a domain.
import { invalid, messageOf } from "@creel/shared";
import type { DnsDomain } from "@creel/shared/gen/cluster/v1/routes.ts";
import { type Proxies, withoutCredentials } from "../../../../cluster/outbound.ts";
import { type RecordProvider, recordProviderOf } from "../../sites/dns-domains.ts";
import { systemWeb } from "../../sites/web.ts";
import { cloudflare } from "./cloudflare.ts";
import { hetzner } from "./hetzner.ts";
import { program } from "./program.ts";
import type { DnsProvider, ProviderContext } from "./provider.ts";
import { rfc2136 } from "./rfc2136.ts";

const MAX_MESSAGE = 400;

interface ProviderType {
  open(context: ProviderContext): DnsProvider;
  minimumTtl: number;
}

const TYPES: Record<RecordProvider, ProviderType> = {
  cloudflare: { open: cloudflare, minimumTtl: 30 },
  hetzner: { open: hetzner, minimumTtl: 60 },
  rfc2136: { open: rfc2136, minimumTtl: 1 },
  dnsupdate: { open: rfc2136, minimumTtl: 1 },
  program: { open: program, minimumTtl: 1 },
};

function typeFor(domain: DnsDomain): ProviderType | undefined {
  const code = recordProviderOf(domain);
  return code && TYPES[code];
}

/** In seconds. */
export const minimumTtl = (domain: DnsDomain): number => typeFor(domain)?.minimumTtl ?? 1;

/** Throws if the domain's variables are incomplete. */
export type OpenDnsProvider = (
  domain: DnsDomain,
  context: Pick<ProviderContext, "clock" | "signal">,
) => DnsProvider;

/** The real providers. */
export function systemDnsProviders(proxies: () => Proxies): OpenDnsProvider {
  return (domain, context) => {
    const type = typeFor(domain);
    if (!type) throw invalid(`Creel cannot change records through ${domain.provider}`);
    return type.open({ ...context, environment: domain.environment, web: systemWeb(proxies), proxies });
  };
}

/** A provider's error as one short line without credentials. */
export function failureText(error: unknown, { environment }: DnsDomain): string {
  // a failed connection to several addresses has only a code
  const text = messageOf(error) || String(Object(error).code ?? "unknown error");
  // a TSIG key's name and the program are no secrets; redacting a name such as "creel" would garble the message
  const secrets = Object.entries(environment).filter(([name]) => !/_TSIG_KEY$|^DNS_PROGRAM$/.test(name));
  return withoutCredentials(text, Object.fromEntries(secrets))
    .replace(/[\s\p{C}]+/gu, " ")
    .trim()
    .slice(0, MAX_MESSAGE)
    .toWellFormed();
}
