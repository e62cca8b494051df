import { ERRORS, type ErrorEntry } from "../../../../shared/src/errors/registry.ts";
import { CAUSES } from "./causes.ts";
import { code, page, plain, table } from "./markdown.ts";

/** The page of all errors. */
export function errorsPage(): string {
  const errors = Object.entries<ErrorEntry>(ERRORS).sort(([a], [b]) => (a < b ? -1 : 1));
  const hasFixedText = ([, { text }]: [string, ErrorEntry]): boolean => !/^\{\w+\}$/.test(text);
  const rows = errors
    .filter(hasFixedText)
    .map(([name, { status, text }]) => [code(name), String(status), plain(text)]);
  const byStatus = Map.groupBy(
    errors.filter((error) => !hasFixedText(error)),
    ([, { status }]) => status,
  );
  return page("Errors", "shared/src/errors/registry.ts and tools/src/generate/reference/causes.ts", [
    `The REST API responds with the HTTP status and \`{"message": "TEXT (HINT)"}\`. This page lists the texts, with placeholders in braces. Many
errors add a hint that says what to do. Creel's components exchange the error code, which never changes.`,
    table(["code", "status", "message"], rows),
    "## Errors without a fixed text",
    "The message of these errors depends on the case.",
    table(
      ["status", "codes"],
      [...byStatus]
        .sort(([a], [b]) => a - b)
        .map(([status, group]) => [String(status), group.map(([name]) => code(name)).join(", ")]),
    ),
    "## Causes",
    "[`creel why`](../monitor/troubleshooting.md) lists the causes of an object's state. In its JSON output, each cause has one of these codes.",
    table(
      ["code", "meaning"],
      Object.entries(CAUSES)
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([name, text]) => [code(name), text]),
    ),
  ]);
}
