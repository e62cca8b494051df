import type { ClusterView } from "../backend/backend.ts";

/** In a volume's name, templates whose values the user does not choose. */
export const PLAIN_TEMPLATE: RegExp = /\{\{ ?\.(Task\.Slot|Task\.ID|Node\.ID|Node\.Hostname) ?\}\}/g;
const ID = "[0-9a-z]{25}";
const MAX_TEMPLATES = 4;

/** Matches the names that a mount's source can expand to. Undefined if it has too many templates. */
export function volumePattern(view: ClusterView, source: string): RegExp | undefined {
  if (source.split("{{").length - 1 > MAX_TEMPLATES) return undefined;
  const literal = (text: string) => text.replace(/\W/g, "\\$&");
  const values: Record<string, string> = {
    "Task.Slot": `\\d{1,6}|${ID}`,
    "Node.Hostname": view
      .nodes()
      .map(({ description }) => literal(description?.hostname ?? ""))
      .join("|"),
  };
  const parts = source
    .split(PLAIN_TEMPLATE)
    .map((part, i) => (i % 2 ? `(${values[part] ?? ID})` : literal(part)));
  return new RegExp(`^${parts.join("")}$`);
}
