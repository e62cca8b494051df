import { ERRORS, type ErrorEntry } from "../../../shared/src/errors/registry.ts";

/** The manual's page of all errors. */
export function errorCodesPage(): string {
  const cell = (text = "") => text.replaceAll("\n", " ").replace(/[|<>*_`[\]\\]/g, "\\$&");
  const rows = Object.entries<ErrorEntry>(ERRORS)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([code, { status, text, hint }]) => `| \`${code}\` | ${status} | ${cell(text)} | ${cell(hint)} |`);
  return `# Errors

<!-- Generated from shared/src/errors/registry.ts by \`npm run generate\`. -->

The REST API answers with the status and \`{"message": "TEXT (HINT)"}\`. Creel's programs tell each other the code, which never
changes. Words in braces stand for values. Where the text is only {message}, it depends on the case.

| code | status | text | hint |
|---|---|---|---|
${rows.join("\n")}
`;
}
