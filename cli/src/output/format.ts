import { humanDuration } from "@creel/shared/duration";

export { binarySize, humanSize, plural } from "@creel/shared/amounts";
export { humanDuration };

/** The time since `time` (RFC 3339, or seconds since the epoch): "3 hours ago". */
export function ago(time: string | number, now = Date.now()): string {
  const at = typeof time === "number" ? time * 1000 : Date.parse(time);
  return `${humanDuration(now - at)} ago`;
}

/** The first 12 digits of an id, without the `sha256:` prefix. */
export function shortId(id: string): string {
  return id.replace(/^sha256:/, "").slice(0, 12);
}

export function capitalize(word: string): string {
  return word.charAt(0).toUpperCase() + word.slice(1);
}

/** A UTC time in RFC 3339 format, without its fraction of a second. */
export function wholeSeconds(time: string): string {
  return `${time.slice(0, 19)}Z`;
}

/** Formats seconds since the epoch like Docker's `CreatedAt` columns. */
export function dockerTime(seconds: number): string {
  return new Date(seconds * 1000)
    .toISOString()
    .replace("T", " ")
    .replace(/\.\d+Z/, " +0000 UTC");
}
