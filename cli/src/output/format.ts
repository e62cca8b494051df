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
