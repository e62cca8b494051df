import "reflect-metadata";
import { createPrivateKey, createPublicKey, type KeyObject, webcrypto } from "node:crypto";
import * as x509 from "@peculiar/x509";

// @peculiar/x509 needs the Reflect polyfill loaded first, so the other files import it from here.
x509.cryptoProvider.set(webcrypto as Crypto);

export { x509 };

/** The key algorithm of all certificates that Creel makes. */
const KEY_ALGORITHM = { name: "ECDSA", namedCurve: "P-256" } as const;
export const SIGNING_ALGORITHM = { name: "ECDSA", hash: "SHA-256" } as const;

/** Generates a P-256 key pair. */
export function newKeys(): Promise<webcrypto.CryptoKeyPair> {
  return webcrypto.subtle.generateKey(KEY_ALGORITHM, true, [
    "sign",
    "verify",
  ]) as Promise<webcrypto.CryptoKeyPair>;
}

/** The public part of a P-256 key in PEM. */
export async function importPublicKey(pem: string): Promise<CryptoKey> {
  const der = createPublicKey(pem).export({ type: "spki", format: "der" });
  return (await webcrypto.subtle.importKey("spki", der, KEY_ALGORITHM, true, ["verify"])) as CryptoKey;
}

/** The private key as PKCS#8 PEM. */
export async function exportKey(key: CryptoKey): Promise<string> {
  return `${x509.PemConverter.encode(await webcrypto.subtle.exportKey("pkcs8", key), "PRIVATE KEY")}\n`;
}

type ImportAlgorithm = webcrypto.EcKeyImportParams | webcrypto.RsaHashedImportParams;

/** By curve or key type: the keys that a root may have. */
const ROOT_KEY_ALGORITHMS: Record<string, ImportAlgorithm> = {
  prime256v1: KEY_ALGORITHM,
  secp384r1: { name: "ECDSA", namedCurve: "P-384" },
  rsa: { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256" },
};

function algorithmOf(key: KeyObject): ImportAlgorithm | undefined {
  return ROOT_KEY_ALGORITHMS[key.asymmetricKeyDetails?.namedCurve ?? key.asymmetricKeyType ?? ""];
}

/** Whether the key can sign certificates: P-256, P-384 or RSA. */
export function canSign(key: KeyObject): boolean {
  return algorithmOf(key) !== undefined;
}

/** Parses a private key (PEM), with the algorithm to sign with. */
export async function importKey(
  pem: string,
): Promise<{ key: CryptoKey; algorithm: { name: string; hash: string } }> {
  const parsed = createPrivateKey(pem);
  const algorithm = algorithmOf(parsed)!;
  const bytes = parsed.export({ type: "pkcs8", format: "der" });
  const key = await webcrypto.subtle.importKey("pkcs8", bytes, algorithm, false, ["sign"]);
  return { key: key as CryptoKey, algorithm: { name: algorithm.name, hash: "SHA-256" } };
}
