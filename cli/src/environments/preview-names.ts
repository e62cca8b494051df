// The names and hosts of previews.
import { createHash } from "node:crypto";
import type { Preview } from "@creel/shared/api/previews";

/** Short enough that a truncated service name (with `_` and a hash) still starts with the whole stack name. */
const MAX_STACK = 55;
/** Leaves space in a DNS label for the rest of the template and a site suffix. */
const MAX_LABEL = 32;
const HASH_LENGTH = 8;
const HASHED = new RegExp(`(^|-)[0-9a-f]{${HASH_LENGTH}}$`);

/** Reduces text to lowercase letters and digits, separated by single dashes. */
export function slugify(text: string, maxLength: number): string {
  const words = text
    .normalize("NFKD")
    .replace(/\p{M}/gu, "")
    .toLowerCase()
    .match(/[a-z0-9]+/g);
  return (words ?? []).join("-").slice(0, maxLength).replace(/-$/, "");
}

/** The label in a preview's stack name and hosts. A name that has to be altered gets a hash suffix, so labels stay unique. */
export function previewLabel(prefix: string, text: string): string {
  const maxLength = Math.min(MAX_LABEL, MAX_STACK - prefix.length - 1);
  if (slugify(text, maxLength) === text && !HASHED.test(text)) return text;
  const hash = createHash("sha256").update(text).digest("hex").slice(0, HASH_LENGTH);
  return [slugify(text, maxLength - HASH_LENGTH - 1), hash].filter(Boolean).join("-");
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
