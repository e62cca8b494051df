// The names and hosts of previews.
import { createHash } from "node:crypto";
import type { Preview } from "@creel/shared/api/previews";

/** With `_` and a hash, the names of its services still begin with it. */
const MAX_STACK = 55;
/** Leaves room in a host name's part for the rest of the template, and for the name of a further site. */
const MAX_LABEL = 32;
const HASH_LENGTH = 8;
const HASHED = new RegExp(`(^|-)[0-9a-f]{${HASH_LENGTH}}$`);

/** Small letters and digits, with single dashes between them. */
export function plainName(text: string, maxLength: number): string {
  const words = text
    .normalize("NFKD")
    .replace(/\p{M}/gu, "")
    .toLowerCase()
    .match(/[a-z0-9]+/g);
  return (words ?? []).join("-").slice(0, maxLength).replace(/-$/, "");
}

/** The name in a preview's stack and hosts. Any other text has another one: what has to be changed for it gets a hash. */
export function previewLabel(prefix: string, text: string): string {
  const room = Math.min(MAX_LABEL, MAX_STACK - prefix.length - 1);
  if (plainName(text, room) === text && !HASHED.test(text)) return text;
  const hash = createHash("sha256").update(text).digest("hex").slice(0, HASH_LENGTH);
  return [plainName(text, room - HASH_LENGTH - 1), hash].filter(Boolean).join("-");
}

/** The template's host for this name. */
export function hostOf(template: string, label: string): string {
  return template.replaceAll("{name}", label).toLowerCase();
}

/** Whether the text is how a preview appears in its stack or URL, which may differ from its name. */
export function isAliasOf(
  text: string,
  { Prefix, Stack }: Pick<Preview, "Prefix" | "Stack">,
  template: string,
): boolean {
  const label = Stack.slice(Prefix.length + 1);
  const part = template.split(".").find((each) => each.includes("{name}")) ?? template;
  const given = URL.parse(text)?.hostname || text;
  return [label, Stack, hostOf(part, label), hostOf(template, label)].includes(given);
}
