import { createPublicKey, webcrypto } from "node:crypto";
import { isIP } from "node:net";
import { invalid, type Millis, type Random } from "@creel/shared";
import { BACKDATE_MS, type RootKeys, serialNumber } from "../ca/certificates.ts";
import { exportKey, importKey, newKeys, x509 } from "../ca/signing-keys.ts";

/** Signs a user's public key (PEM). The certificate is good for nothing but to be a client. */
export async function userCertificate(
  ca: RootKeys,
  name: string,
  publicKey: string,
  expiresAt: Millis,
  now: Millis,
  random: Random,
): Promise<string> {
  const usage = new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.clientAuth]);
  const subject: x509.JsonName = [{ CN: [name] }, { OU: ["creel-user"] }];
  return await sign(ca, subject, await readKey(publicKey), [usage], new Date(expiresAt), now, random);
}

/** A new key and a certificate, with which a manager serves the API under these names and addresses. Both PEM. */
export async function apiCertificate(
  ca: RootKeys,
  hosts: string[],
  now: Millis,
  random: Random,
): Promise<{ cert: string; key: string }> {
  const { publicKey, privateKey } = await newKeys();
  const extensions = [
    new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
    new x509.SubjectAlternativeNameExtension(
      hosts.map((value) => ({ type: isIP(value) ? "ip" : "dns", value })),
    ),
  ];
  const { notAfter } = new x509.X509Certificate(ca.certificate);
  const cert = await sign(
    ca,
    [{ CN: ["creel-api"] }],
    publicKey as CryptoKey,
    extensions,
    notAfter,
    now,
    random,
  );
  return { cert, key: await exportKey(privateKey as CryptoKey) };
}

async function sign(
  ca: RootKeys,
  subject: x509.JsonName,
  publicKey: CryptoKey,
  extensions: x509.Extension[],
  notAfter: Date,
  now: Millis,
  random: Random,
): Promise<string> {
  const issuer = new x509.X509Certificate(ca.certificate);
  const { key: signingKey, algorithm: signingAlgorithm } = await importKey(ca.key);
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: serialNumber(random),
    subject,
    issuer: issuer.subjectName.toJSON(),
    notBefore: new Date(now - BACKDATE_MS),
    notAfter,
    publicKey,
    signingKey,
    signingAlgorithm,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      ...extensions,
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return `${certificate.toString("pem")}\n`;
}

async function readKey(pem: string): Promise<CryptoKey> {
  try {
    const der = createPublicKey(pem).export({ type: "spki", format: "der" });
    const algorithm = { name: "ECDSA", namedCurve: "P-256" };
    return (await webcrypto.subtle.importKey("spki", der, algorithm, true, ["verify"])) as CryptoKey;
  } catch (cause) {
    const message = "the user's public key must be one of the curve P-256, in PEM";
    throw invalid(message, cause);
  }
}
