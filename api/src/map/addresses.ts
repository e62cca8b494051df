import { isIP } from "node:net";

// Requests may contain invalid addresses, which only fail when the container starts. Responses omit them,
// since Docker 29 rejects a whole list if it cannot parse one value.

/** Whether the text is an IP address. */
export function isAddress(text: string | null | undefined): boolean {
  return isIP(text ?? "") !== 0;
}

/** Returns the text if it is a MAC address, otherwise `""`. */
export function macOrEmpty(text: string): string {
  return /^[\da-f]{2}([:-][\da-f]{2}){5}$/i.test(text) ? text : "";
}
