// Whether this machine has what a stage needs.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../root.ts";
import { FILES, type PackageName, SERVERS } from "./packages.ts";
import { fileListOf } from "./programs.ts";
import { findPrograms, PROVIDERS, type Provider } from "./providers.ts";

/** Why tools/test-packages.ts could not get a package in its last run, by name. */
export const FAILURES_FILE = join(root, "build/missing-packages.json");

export const providerOf = (name: string): Provider | undefined =>
  (PROVIDERS as Record<string, Provider>)[name];

export function isUnpacked(name: string): boolean {
  const server = (SERVERS as Record<string, string[]>)[name];
  return server !== undefined && existsSync(fileListOf(server));
}

/** A server that is not unpacked is available if the machine has its own. */
export const isAvailable = (name: string): boolean =>
  providerOf(name)?.isAvailable() ?? (isUnpacked(name) || findPrograms(FILES[name] ?? name).length > 0);

const reasons = new Map<PackageName, string | undefined>();

function describeMissing(name: PackageName): string {
  const failures = existsSync(FAILURES_FILE) ? JSON.parse(readFileSync(FAILURES_FILE, "utf8")) : {};
  return `${name} is missing (${failures[name] ?? "tools/test-packages.ts has not installed it"})`;
}

/** Why stages with this need are skipped; undefined if they run. */
export function whyUnavailable(name: PackageName): string | undefined {
  if (!reasons.has(name)) reasons.set(name, isAvailable(name) ? undefined : describeMissing(name));
  return reasons.get(name);
}
