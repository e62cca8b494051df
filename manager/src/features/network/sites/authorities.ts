// Recognizes well-known CAs by their ACME directory URL.
import type { HttpSettings } from "@creel/shared/gen/cluster/v1/routes.ts";

const LETS_ENCRYPT = "https://acme-v02.api.letsencrypt.org/directory";
const PUBLIC_CA = /(^|\.)(letsencrypt\.org|zerossl\.com|pki\.goog|buypass\.(com|no)|ssl\.com|actalis\.com)$/;

const hostOf = (directory: string): string => URL.parse(directory)?.hostname ?? "";

/** The configured ACME directory URL; Let's Encrypt by default. */
export function directoryOf({ acmeDirectory }: HttpSettings): string {
  return acmeDirectory || LETS_ENCRYPT;
}

/** Whether Let's Encrypt's rate limits apply. With other CAs, Creel relies on their rate-limit responses. */
export function hasKnownLimits(directory: string): boolean {
  return hostOf(directory) === hostOf(LETS_ENCRYPT);
}

/** Whether the CA is not a known public CA, and may therefore sign private names. */
export function isPrivateCa(settings: HttpSettings): boolean {
  return !PUBLIC_CA.test(hostOf(directoryOf(settings)));
}
