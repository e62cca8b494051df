// Reads the values for `creel env set`. Error messages never include a value.

import type { Readable } from "node:stream";
import { MAX_ENV_VALUE_BYTES } from "@creel/shared/env-placeholders";
import { invalid } from "@creel/shared/errors";
import { readAll } from "@creel/shared/streams";
import { readText } from "@creel/shared/text";
import { parseEnvFile } from "../../compose/env-file.ts";
import { Problems } from "../../compose/problems.ts";

/**
 * Reads a whole stream. Strips the trailing newline that `echo` adds to a single line, but preserves multi-line values such as
 * keys.
 */
export async function valueOfStream(name: string, input: Readable): Promise<string> {
  const tooLarge = invalid(
    `the value of ${name} is larger than ${MAX_ENV_VALUE_BYTES >> 10} KiB: use a secret`,
  );
  // UTF-16 input can be twice as large.
  const found = readText(await readAll(input, 2 * MAX_ENV_VALUE_BYTES + 8, tooLarge));
  if (!("text" in found)) throw invalid(`the value of ${name} is not text: encode it, for example as base64`);
  return /^([^\n]*?)\r?\n$/.exec(found.text)?.[1] ?? found.text;
}

/** Reads the variables in `names` from an env file, or all non-empty variables if `names` is empty. */
export function valuesOfFile(path: string, text: string, names: string[]): Map<string, string> {
  const problems = new Problems();
  const found = parseEnvFile(path, text, () => undefined, problems);
  const lineOf = (message = ""): string => /^:\d+/.exec(message.slice(path.length))?.[0] ?? "";
  if (problems.any) throw invalid(`${path}${lineOf(problems.lines[0])}: expected NAME=value`);
  const [unset] = problems.warnings;
  if (unset !== undefined)
    throw invalid(
      `${path}${lineOf(unset)}: the value references a variable that the file does not set; for a literal $, use single quotes`,
    );
  const wanted = names.length > 0 ? names : [...found.keys()].filter((name) => found.get(name));
  if (wanted.length === 0) throw invalid(`${path} has no values`);
  return new Map(
    wanted.map((name) => {
      const value = found.get(name);
      if (!value) throw invalid(`${path} has no value for ${name}`);
      return [name, value];
    }),
  );
}
