// Renewal of expired node certificates, which can no longer authenticate a TLS connection.

import { createPrivateKey, sign, verify, X509Certificate } from "node:crypto";
import { CreelError, type Millis } from "@creel/shared";
import type { RecertifyRequest } from "@creel/shared/gen/cluster/v1/ca.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Identity, identityOfCertificate, issuerOf, type PeerIdentity } from "@creel/shared/tls";

/** A machine that was offline for longer may have changed owners. */
const MAX_EXPIRED_MS = 365 * 24 * 60 * 60 * 1000;

/** Whether a certificate (PEM) is valid at `now`. */
export function isValidAt(certificate: string, now: Millis): boolean {
  const { validFrom, validTo } = new X509Certificate(certificate);
  return Date.parse(validFrom) <= now && now < Date.parse(validTo);
}

/** Signs the CSR with the old key, to prove possession of the expired certificate. */
export function recertifyRequest(
  { certificate, key }: Identity,
  csr: Uint8Array,
  token: string,
): RecertifyRequest {
  const signature = sign("sha256", csr, createPrivateKey(key));
  return { certificate: Buffer.from(certificate), csr: Buffer.from(csr), signature, token };
}

/**
 * Authenticates the request, ignoring the certificate's validity period. Throws `unauthenticated` unless one of `roots` issued
 * it.
 */
export function authenticateRecertify(
  { certificate, csr, signature }: RecertifyRequest,
  roots: string,
): PeerIdentity & { certificate: X509Certificate } {
  try {
    const old = new X509Certificate(certificate);
    const peer = identityOfCertificate(old.toLegacyObject(), Number.NEGATIVE_INFINITY);
    if (peer && issuerOf(old, roots) && verify("sha256", csr, old.publicKey, signature))
      return { ...peer, certificate: old };
  } catch (cause) {
    throw new CreelError("unauthenticated", {}, { cause });
  }
  throw new CreelError("unauthenticated");
}

/**
 * Throws `certificate_expired` unless the certificate may be renewed without a join token. It must be the node's latest:
 * otherwise any key from an old copy of the node's disk would work forever.
 */
export function checkLatestCertificate(
  { validFrom, validTo }: X509Certificate,
  node: Node,
  now: Millis,
): void {
  const expiredError = (reason: string) =>
    new CreelError("certificate_expired", { at: new Date(validTo).toISOString(), reason });
  const latest = node.description?.tls?.validFrom ?? 0;
  if (latest === 0) throw expiredError("the managers do not know whether it is the node's latest");
  if (Date.parse(validFrom) < latest) throw expiredError("the node has used a newer one since");
  if (now - Date.parse(validTo) > MAX_EXPIRED_MS) throw expiredError("that is more than a year ago");
}
