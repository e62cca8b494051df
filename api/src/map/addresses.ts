import { isIP } from "node:net";

// Requests may have any text where an address belongs: it fails when the container starts. Responses leave such text out,
// since docker 29 refuses a whole list for one value that it cannot parse.

/** Whether the text is an IP address. */
export function isAddress(text: string | null | undefined): boolean {
  return isIP(text ?? "") !== 0;
}

/** A hardware address, or `""` if the text is none. */
export function macOrEmpty(text: string): string {
  return /^[\da-f]{2}([:-][\da-f]{2}){5}$/i.test(text) ? text : "";
}
