import { isIP } from "node:net";
import { invalid, type Millis, type Random } from "@creel/shared";
import { type RootKeys, signLeaf } from "../../../cluster/ca/certificates.ts";
import { exportKey, importPublicKey, newKeys, x509 } from "../../../cluster/ca/signing-keys.ts";

/** Signs a user's public key (PEM). The certificate is valid only for client authentication. */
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
  const key = await importPublicKey(publicKey).catch((cause: unknown) => {
    throw invalid("the user's public key must be a P-256 key in PEM format", cause);
  });
  const leaf = { subject, publicKey: key, extensions: [usage] };
  return await signLeaf(ca, { ...leaf, notAfter: new Date(expiresAt) }, now, random);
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
  const leaf = { subject: [{ CN: ["creel-api"] }], publicKey: publicKey as CryptoKey, extensions, notAfter };
  const cert = await signLeaf(ca, leaf, now, random);
  return { cert, key: await exportKey(privateKey as CryptoKey) };
}
