import { webcrypto } from "node:crypto";
import { invalid, type Millis, messageOf, type Random } from "@creel/shared";
import type { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { organizationalUnitOf } from "@creel/shared/tls";
import { exportKey, importKey, newKeys, SIGNING_ALGORITHM, x509 } from "./signing-keys.ts";

/** Certificates are backdated because the clocks of machines differ. */
export const BACKDATE_MS: number = 60 * 60 * 1000;
/** A root cannot be renewed, so it must stay valid if the clock was ahead at its creation. */
export const ROOT_BACKDATE_MS: number = 30 * 24 * BACKDATE_MS;
const ROOT_LIFE_MS = 20 * 365 * 24 * 60 * 60 * 1000;

/** Default lifetime of a node's certificate. */
export const DEFAULT_CERT_LIFE_MS = 90 * 24 * 60 * 60 * 1000;
/** A shorter lifetime leaves no time for a renewal. */
export const MIN_CERT_LIFE_MS = 60 * 60 * 1000;

/** A cluster's root certificate and its key, both PEM. */
export interface RootKeys {
  certificate: string;
  key: string;
}

/** A random, positive serial number in hex. */
export function serialNumber(random: Random): string {
  const bytes = random.bytes(16);
  bytes[0] = (bytes[0]! & 0x7f) | 0x40;
  return Buffer.from(bytes).toString("hex");
}

/** Creates a root certificate. Each root of a cluster has its own name and may sign its successor. */
export function newRoot(clusterId: string, now: Millis, random: Random): Promise<RootKeys> {
  const serial = serialNumber(random);
  const name = `CN=creel-ca-${serial.slice(0, 12)}, O=${clusterId}`;
  return selfSignedCa({ serial, name, lifetime: ROOT_LIFE_MS, pathLength: 1 }, now);
}

/** `pathLength` limits the number of CAs below this one. */
type CaFields = { serial: string; name: string; lifetime: Millis; pathLength: number };

/** Creates a CA with a new key. */
export async function selfSignedCa(fields: CaFields, now: Millis): Promise<RootKeys> {
  const { serial, name, lifetime, pathLength } = fields;
  const keys = await newKeys();
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    serialNumber: serial,
    name,
    notBefore: new Date(now - ROOT_BACKDATE_MS),
    notAfter: new Date(now + lifetime),
    signingAlgorithm: SIGNING_ALGORITHM,
    keys,
    extensions: [
      new x509.BasicConstraintsExtension(true, pathLength, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { certificate: `${certificate.toString("pem")}\n`, key: await exportKey(keys.privateKey) };
}

/** Cross-signs the next root with the current one, so that nodes which trust only the current one accept both. */
export async function crossSign(
  current: RootKeys,
  next: string,
  now: Millis,
  random: Random,
): Promise<string> {
  const { subjectName, publicKey } = new x509.X509Certificate(next);
  const extensions = [
    new x509.BasicConstraintsExtension(true, 0, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
    await x509.SubjectKeyIdentifierExtension.create(publicKey),
  ];
  const { notAfter } = new x509.X509Certificate(current.certificate);
  return await sign(current, { subject: subjectName.toJSON(), publicKey, extensions, notAfter }, now, random);
}

/** A new key (PEM) and the signing request for it (DER). The key never leaves the node. */
export async function newCertificateRequest(): Promise<{ key: string; csr: Uint8Array }> {
  const keys = await newKeys();
  const request = await x509.Pkcs10CertificateRequestGenerator.create({
    name: "CN=creel-node",
    keys,
    signingAlgorithm: SIGNING_ALGORITHM,
  });
  return { key: await exportKey(keys.privateKey), csr: new Uint8Array(request.rawData) };
}

/** Signs a node's request (DER) with the root and returns PEM. Only the public key is taken from the request. */
export async function issueCertificate(
  root: RootKeys,
  csr: Uint8Array,
  subject: { nodeId: string; role: NodeRole; clusterId: string },
  lifeMs: number,
  now: Millis,
  random: Random,
): Promise<string> {
  const { nodeId, clusterId } = subject;
  const unit = organizationalUnitOf(subject.role);
  const extensions = [
    new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
    new x509.SubjectAlternativeNameExtension([nodeId, unit].map((value) => ({ type: "dns", value }))),
  ];
  const leaf = { subject: `CN=${nodeId}, OU=${unit}, O=${clusterId}`, publicKey: await verifiedKey(csr) };
  return await signLeaf(root, { ...leaf, extensions, notAfter: new Date(now + lifeMs) }, now, random);
}

interface CertificateFields {
  subject: string | x509.JsonName;
  publicKey: CryptoKey | x509.PublicKey;
  extensions: x509.Extension[];
  notAfter: Date;
}

/** Signs a leaf (non-CA) certificate and returns it as PEM. */
export function signLeaf(
  ca: RootKeys,
  leaf: CertificateFields,
  now: Millis,
  random: Random,
): Promise<string> {
  const extensions = [
    new x509.BasicConstraintsExtension(false, undefined, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
    ...leaf.extensions,
  ];
  return sign(ca, { ...leaf, extensions }, now, random);
}

async function sign(ca: RootKeys, content: CertificateFields, now: Millis, random: Random): Promise<string> {
  const issuer = new x509.X509Certificate(ca.certificate);
  const { key: signingKey, algorithm: signingAlgorithm } = await importKey(ca.key);
  const certificate = await x509.X509CertificateGenerator.create({
    ...content,
    serialNumber: serialNumber(random),
    issuer: issuer.subjectName.toJSON(),
    notBefore: new Date(now - BACKDATE_MS),
    signingKey,
    signingAlgorithm,
    extensions: [...content.extensions, await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey)],
  });
  return `${certificate.toString("pem")}\n`;
}

/** The public key in a request, after checking that the request is signed with the private key. */
async function verifiedKey(csr: Uint8Array): Promise<CryptoKey> {
  try {
    const request = new x509.Pkcs10CertificateRequest(Uint8Array.from(csr));
    if (await request.verify()) return await request.publicKey.export(webcrypto as Crypto);
  } catch (error) {
    throw invalid(`cannot parse the certificate request: ${messageOf(error)}`, error);
  }
  throw invalid("the certificate request is not signed with its own key");
}
