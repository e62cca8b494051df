// The Debian file systems that servers boot from.
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { debianMirror } from "../../debian-packages.ts";
import { asRoot } from "../../setup/sudo.mjs";

export const CACHE = "/var/cache/creel-test";
const RECIPE = join(import.meta.dirname, "build-tree.sh");
const SUITES = { 12: "bookworm", 13: "trixie" };

export type DebianRelease = keyof typeof SUITES;
/** What a server can install without a mirror. build-tree.sh downloads them. */
export type OptionalPackage = "firewalld" | "ufw";

/** The folder of a release's tree. It exists once the tree is complete. */
export function treePath(release: DebianRelease): string {
  const recipe = createHash("sha256").update(readFileSync(RECIPE)).digest("hex").slice(0, 12);
  return join(CACHE, `server-${SUITES[release]}-${recipe}`);
}

/** Builds the tree unless it is cached, or waits for the process that is building it. Uses sudo and mmdebstrap. */
export function buildTree(release: DebianRelease): string {
  const path = treePath(release);
  if (existsSync(path)) return path;
  const [program, ...args] = asRoot([RECIPE, SUITES[release], debianMirror(), path]);
  execFileSync(program, args, { stdio: "pipe" });
  return path;
}
