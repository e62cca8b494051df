import { createPrivateKey, X509Certificate } from "node:crypto";
import { invalid, type Millis, messageOf, type Random } from "@creel/shared";
import type { RootCa, RootRotation } from "@creel/shared/gen/cluster/v1/objects.ts";
import { publicKeyOf } from "@creel/shared/tls";
import { crossSign, newRoot, type RootKeys } from "./certificates.ts";
import { canSign } from "./signing-keys.ts";
import { newToken } from "./tokens.ts";

const pem = (bytes: Uint8Array) => Buffer.from(bytes).toString();

/** The root that signs certificates now, and the intermediate (PEM) to append to each; empty if no rotation is in progress. */
export function signerOf(rootCa: RootCa): { root: RootKeys; intermediate: string } {
  const { rotation } = rootCa;
  const { certificate, key } = rotation ?? rootCa;
  return {
    root: { certificate: pem(certificate), key: pem(key) },
    intermediate: rotation ? pem(rotation.crossSigned) : "",
  };
}

/** The roots that nodes must trust now (PEM): the current one and, during a rotation, the next one. */
export function trustedRoots({ certificate, rotation }: RootCa): Buffer {
  return Buffer.concat([certificate, rotation?.certificate ?? new Uint8Array()]);
}

/** Starts a rotation to `provided` or, without it, to a new root. It replaces a rotation in progress. */
export async function newRotation(
  current: RootCa,
  provided: RootKeys | undefined,
  clusterId: string,
  now: Millis,
  random: Random,
): Promise<RootRotation> {
  if (provided) checkRoot(provided, now);
  const next = provided ?? (await newRoot(clusterId, now, random));
  const keys = { certificate: pem(current.certificate), key: pem(current.key) };
  const certificate = Buffer.from(next.certificate);
  return {
    certificate,
    key: Buffer.from(next.key),
    crossSigned: Buffer.from(await crossSign(keys, next.certificate, now, random)),
    workerToken: newToken(certificate, random),
    managerToken: newToken(certificate, random),
    issuerKey: publicKeyOf(new X509Certificate(certificate)),
  };
}

/** Checks that a certificate and key given by the user can serve as the cluster's root. */
function checkRoot({ certificate, key }: RootKeys, now: Millis): void {
  if (certificate.split("-----BEGIN CERTIFICATE-----").length !== 2)
    throw invalid("exactly one CA certificate in PEM format is needed");
  let root: X509Certificate;
  let privateKey: ReturnType<typeof createPrivateKey>;
  try {
    root = new X509Certificate(certificate);
    privateKey = createPrivateKey(key);
  } catch (error) {
    throw invalid(`cannot parse the CA certificate or key: ${messageOf(error)}`, error);
  }
  if (!root.ca) throw invalid("this is not a CA certificate: its basic constraints do not include CA:TRUE");
  if (!root.checkIssued(root) || !root.verify(root.publicKey))
    throw invalid("the CA certificate must be a root certificate, signed with its own key");
  if (!root.checkPrivateKey(privateKey)) throw invalid("the CA key does not belong to the CA certificate");
  if (!canSign(privateKey)) throw invalid("the CA key must be ECDSA (P-256 or P-384) or RSA");
  if (Date.parse(root.validTo) <= now || Date.parse(root.validFrom) > now)
    throw invalid(`the CA certificate is valid from ${root.validFrom} to ${root.validTo}, not now`);
}
