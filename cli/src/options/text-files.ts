import { readFileSync } from "node:fs";
import { invalid } from "@creel/shared/errors";
import { textOf } from "@creel/shared/text";

/** Reads a text file that an option names. */
export function readTextFile(path: string): string {
  let data: Buffer;
  try {
    data = readFileSync(path);
  } catch (error) {
    throw invalid(`cannot read ${path}: ${(error as Error).message}`);
  }
  return textOf(data, path);
}

/** The lines of each `--env-file` or `--label-file`, without blank lines and `#` comments. */
export function linesOfFiles(paths: string[] | undefined): string[] | undefined {
  return paths?.flatMap((path) =>
    readTextFile(path)
      .split(/\r?\n/)
      .flatMap((line, i) => {
        const text = line.trimStart();
        if (text === "" || text.startsWith("#")) return [];
        if (/^[^\s=]+(=|$)/.test(text)) return [text];
        throw invalid(
          `${path}:${i + 1}: "${text}" is not NAME=value: a name cannot be empty or contain blanks`,
        );
      }),
  );
}
