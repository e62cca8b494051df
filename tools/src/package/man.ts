/** A man page: its file name, such as `creel-run.1`, and its text. */
export interface ManPage {
  name: string;
  text: string;
}

/** Escapes text so that roff prints it literally. */
const escaped = (text: string) =>
  text
    .replaceAll("\\", "\\e")
    .replaceAll("-", "\\-")
    .replace(/^([.'])/, "\\&$1");

/** `--flag <value>` and its description, or a command and its summary. Continued lines are indented further. */
function entries(lines: string[]): string[] {
  const found: [term: string, text: string][] = [];
  for (const line of lines) {
    const [, term, text] = /^ {2}(\S.*?)(?: {2,}(.*))?$/.exec(line) ?? [];
    if (term !== undefined) found.push([term, text ?? ""]);
    else found.at(-1)![1] += ` ${line.trim()}`;
  }
  return found.flatMap(([term, text]) => [".TP", `.B ${escaped(term)}`, escaped(text.trim())]);
}

/** Converts the output of `--help` to a man page: usage, description, and lists below headings. */
export function manPage(help: string, section: number, version: string): ManPage {
  const [usage = "", ...rest] = help.trimEnd().split("\n");
  const synopsis = usage.replace(/^Usage: /, "");
  const title = /^[a-z][a-z-]*(?: [a-z][a-z-]*)*/.exec(synopsis)![0].replaceAll(" ", "-");
  const blocks = rest.join("\n").trim().split(/\n\n+/);
  const roff: string[] = [];
  let summary = "";
  for (const block of blocks) {
    const [first = "", ...lines] = block.split("\n");
    if (/^[A-Z][a-z ]+:$/.test(first)) {
      roff.push(`.SH ${first.slice(0, -1).toUpperCase()}`);
      if (first === "Examples:") roff.push(".nf", ...lines.map((line) => escaped(line.trim())), ".fi");
      else roff.push(...entries(lines));
    } else if (summary === "") summary = [first, ...lines].join(" ");
    else roff.push(".PP", escaped([first, ...lines].join(" ")));
  }
  const text = [
    `.TH ${title.toUpperCase()} ${section} "" "Creel ${version}" "Creel"`,
    ".SH NAME",
    `${escaped(title)} \\- ${escaped(summary)}`,
    ".SH SYNOPSIS",
    escaped(synopsis),
    ...roff,
  ];
  return { name: `${title}.${section}`, text: `${text.join("\n")}\n` };
}
