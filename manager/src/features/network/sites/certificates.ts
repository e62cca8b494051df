// Which certificate a host is served with.
import type { HostCertificate } from "@creel/shared/api/http-routes";
import type { SignedCertificate } from "@creel/shared/gen/cluster/v1/routes.ts";
import { ACME_CERTIFICATES, CLUSTER_CERTIFICATES, httpSettings } from "@creel/shared/kinds/routes";
import { ANY_HOST } from "@creel/shared/policy";
import type { StoreView } from "../../../state/store/mod.ts";
import { isPrivateCa } from "./authorities.ts";
import { type Claim, claimsOf } from "./claims.ts";
import { dnsDomainOf } from "./dns-domains.ts";
import { secretsOf } from "./secrets.ts";

/** Local names, which no public CA signs. */
const PRIVATE_NAME = /(^|\.)(localhost|internal|local|home\.arpa)$|^[^.]*$/;

export interface ServedCertificate {
  source: HostCertificate["Source"];
  signed: SignedCertificate;
}

/**
 * Prefers the user's certificate, then ACME, then the cluster CA. {@link ANY_HOST}'s certificate also serves handshakes without
 * SNI.
 */
export function certificateOf(view: StoreView, host: string): ServedCertificate | undefined {
  const claims = claimsOf(view).byHost.get(host) ?? [];
  if (!claims.some(hasHttps) && host !== ANY_HOST) return undefined;
  const own = claims
    .map(({ service, route }) => secretsOf(view, service.spec, route).certificate)
    .find(Boolean);
  if (own) return { source: "secret", signed: own };
  const ordered = [orderedAs(view, host), host, `*.${host}`]
    .map((id) => view.of(ACME_CERTIFICATES).get(id)?.signed)
    .find(Boolean);
  if (ordered) return { source: "acme", signed: ordered };
  const signed = view.of(CLUSTER_CERTIFICATES).get(host)?.signed;
  return signed && { source: "cluster", signed };
}

function hasHttps({ route }: Claim): boolean {
  return route.https !== "off";
}

export function hostsWithHttps(view: StoreView): string[] {
  return [...claimsOf(view).byHost].filter(([, claims]) => claims.some(hasHttps)).map(([host]) => host);
}

/** Whether a public CA can validate the name by HTTP-01. Wildcards need DNS-01. */
export function isPublicName(host: string): boolean {
  return !host.startsWith("*.") && !PRIVATE_NAME.test(host);
}

/** Whether the name's certificate is ordered from the configured CA by HTTP-01. */
export function isOrderedByHttp(view: StoreView, host: string): boolean {
  if (dnsDomainOf(httpSettings(view), host)) return false;
  if (host.startsWith("*") || /(^|\.)localhost$/.test(host)) return false;
  return isPublicName(host) || isPrivateCa(httpSettings(view));
}

/** Whether the host gets its certificate by ACME, if that is turned on. */
export function wantsAcme(view: StoreView, host: string): boolean {
  const claims = claimsOf(view).byHost.get(host) ?? [];
  return (
    (isOrderedByHttp(view, host) || dnsDomainOf(httpSettings(view), host) !== undefined) &&
    claims.some(hasHttps) &&
    claims.every(({ route }) => route.certificate.length === 0)
  );
}

/**
 * The name under which a host's certificate is ordered. An apex shares its wildcard's, as both use the same DNS challenge
 * record.
 */
export function orderedAs(view: StoreView, host: string): string {
  return wantsAcme(view, `*.${host}`) && wantsAcme(view, host) ? `*.${host}` : host;
}

export function wildcardText(host: string): string {
  return `no certificate is ordered for the wildcard ${host}: add its DNS provider with creel route dns add, or put a certificate into a secret and name it in creel.http.certificate`;
}
