/** Plain text as Markdown that shows it unchanged. */
export function plain(text = ""): string {
  return text.replaceAll("\n", " ").replace(/[<>*_`[\]\\]/g, "\\$&");
}

export const code = (text: string): string => `\`${text}\``;

/** A table of cells in Markdown. Columns without any content are left out. */
export function table(head: string[], rows: string[][]): string {
  const line = (cells: string[]): string[] =>
    head.flatMap((_, i) => (rows.some((row) => row[i]) ? (cells[i] ?? "").replaceAll("|", "\\|") : []));
  const [first = [], ...others] = [head, ...rows].map(line);
  const text = (cells: string[]): string => `| ${cells.join(" | ")} |`;
  return [text(first), `|${"---|".repeat(first.length)}`, ...others.map(text)].join("\n");
}

/** A table of names and what they mean. */
export const meanings = (head: string[], rows: Record<string, string>): string =>
  table(
    head,
    Object.entries(rows).map(([name, text]) => [code(name), text]),
  );

/** A generated page. `source`: what to change instead of it. */
export function page(title: string, source: string, blocks: string[]): string {
  const note = `<!-- Generated from ${source} by \`npm run generate\`. -->`;
  return `${[`# ${title}`, note, ...blocks.filter((block) => block !== "")].join("\n\n")}\n`;
}
