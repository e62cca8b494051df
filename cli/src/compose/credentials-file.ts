import { readTextFile } from "../options/files.ts";
import { parseEnvFile } from "./env-file.ts";
import { Problems } from "./problems.ts";

/** Reads a credentials file. `export` and quotes are accepted, so a shell can source the same file for restic or lego. */
export function credentialsIn(path: string, warn: (text: string) => void): Record<string, string> {
  const problems = new Problems();
  const found = parseEnvFile(path, readTextFile(path), (name) => process.env[name], problems);
  problems.throwIfAny();
  for (const warning of problems.warnings) warn(warning);
  return Object.fromEntries([...found].map(([name, value]) => [name, value ?? process.env[name] ?? ""]));
}
