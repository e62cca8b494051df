import { readTextFile } from "../options/files.ts";
import { parseEnvFile, withoutEnvComments } from "./env-file.ts";
import { Problems } from "./problems.ts";
import type { Lookup } from "./variables.ts";

/** Reads a credentials file. `export` and quotes are accepted, so a shell can source the same file for restic or lego. */
export function credentialsIn(path: string, warn: (text: string) => void): Record<string, string> {
  const found = readEnvFile(path, warn);
  return Object.fromEntries([...found].map(([name, value]) => [name, value ?? process.env[name] ?? ""]));
}

/** Reads a file in `env_file` syntax, and throws if it is malformed. A name without a value maps to null. */
export function readEnvFile(
  path: string,
  warn: (text: string) => void,
  lookup: Lookup = (name) => process.env[name],
): Map<string, string | null> {
  const problems = new Problems();
  const found = parseEnvFile(path, readTextFile(path, withoutEnvComments()), lookup, problems);
  problems.throwIfAny();
  for (const warning of problems.warnings) warn(warning);
  return found;
}
