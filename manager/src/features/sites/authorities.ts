// What Creel knows of certificate authorities by their URL.
import type { HttpSettings } from "@creel/shared/gen/cluster/v1/routes.ts";

const LETS_ENCRYPT = "https://acme-v02.api.letsencrypt.org/directory";
const PUBLIC_AUTHORITY =
  /(^|\.)(letsencrypt\.org|zerossl\.com|pki\.goog|buypass\.(com|no)|ssl\.com|actalis\.com)$/;

const hostOf = (directory: string): string => URL.parse(directory)?.hostname ?? "";

/** The URL of the authority's ACME directory. */
export function directoryOf({ acmeDirectory }: HttpSettings): string {
  return acmeDirectory || LETS_ENCRYPT;
}

/** Whether orders count against the limits of Let's Encrypt. Other authorities say by themselves when to wait. */
export function hasKnownLimits(directory: string): boolean {
  return hostOf(directory) === hostOf(LETS_ENCRYPT);
}

/** Whether the authority is not one of the public ones, and so may sign private names. */
export function isOwnAuthority(settings: HttpSettings): boolean {
  return !PUBLIC_AUTHORITY.test(hostOf(directoryOf(settings)));
}
