import { X509Certificate } from "node:crypto";
import { rootCertificates } from "node:tls";
import type { Millis } from "@creel/shared";
import { httpSettings } from "@creel/shared/kinds/routes";
import type { StoreView } from "../../../state/store/mod.ts";
import { certificateOf, wantsAcme } from "../../network/sites/certificates.ts";
import { HTTPS_PORT } from "../../network/sites/claims.ts";
import { describePortConflict } from "../../network/sites/port-holders.ts";

/** Says why nobody could log in: the port is taken, or browsers would not trust the certificate. */
export function loginWarnings(view: StoreView, host: string, now: Millis): string[] {
  const problem = certificateProblem(view, host, now);
  return [
    describePortConflict(view, HTTPS_PORT, undefined),
    problem ? `passkeys need a certificate that the browser trusts, but ${problem}` : "",
  ].filter(Boolean);
}

function certificateProblem(view: StoreView, host: string, now: Millis): string | undefined {
  const { source, signed } = certificateOf(view, host) ?? {};
  if (signed && source !== "cluster") {
    if (signed.notAfter <= now) return `that of ${host} has expired: see creel why route ${host}`;
    if (hasPublicRoot(signed.chain)) return undefined;
    return `that of ${host} is from ${signed.issuer}, which is no public CA: each device must trust it`;
  }
  if (!wantsAcme(view, host))
    return `${host} gets one from the cluster's own CA: install the output of creel route ca on each device, or use --certificate`;
  return httpSettings(view).acmeEmail === ""
    ? "none is ordered until you run creel swarm update --acme-email ADDRESS"
    : `${host} has none yet: point the name at the nodes, and see creel why route ${host}`;
}

function hasPublicRoot(chain: string): boolean {
  const certificates = chain.split(/(?=-----BEGIN )/).map((pem) => new X509Certificate(pem));
  const roots = rootCertificates.map((pem) => new X509Certificate(pem));
  return certificates.some((certificate) => roots.some((root) => certificate.checkIssued(root)));
}
