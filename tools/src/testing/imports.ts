// Classifies end-to-end test files by their imports. Paths are relative to the checkout.
import { existsSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { root } from "../root.ts";

/** Throws if the module has moved, which would otherwise look as if no test imported it. */
function existing(path: string): string {
  if (existsSync(join(root, path))) return path;
  throw new Error(`${path} does not exist: correct its path in tools/src/testing/imports.ts`);
}

const SHARED_LAB = existing("e2e/src/lab/shared-lab.ts");
const DEBIAN_PACKAGES = existing("tools/src/debian-packages.ts");
/** Many tests import these, but they unpack packages only for long tests, or in place of a Go that is too old. */
const RARELY_UNPACKING = ["e2e/src/clients/clients.ts", "e2e/src/conformance/go.ts"].map(existing);

const known = new Map<string, string[]>();

function importsOf(file: string): string[] {
  if (!known.has(file)) {
    const paths =
      readFileSync(join(root, file), "utf8").match(/(?<=^(import|}) ([^"\n]*from )?")\.[^"]+\.ts/gm) ?? [];
    known.set(
      file,
      paths.map((path) => posix.join(posix.dirname(file), path)),
    );
  }
  return known.get(file) ?? [];
}

/** Whether the file's suites reuse the lab of earlier suites in the same process. */
export const sharesLabs = (file: string): boolean => importsOf(file).includes(SHARED_LAB);

/** Whether it, or one of the helpers that it uses, downloads packages of a Debian release. */
export function unpacksFromDebian(file: string): boolean {
  const reached = new Set([file]);
  for (const each of reached)
    if (each.startsWith("e2e/") && !RARELY_UNPACKING.includes(each))
      for (const path of importsOf(each)) reached.add(path);
  return reached.has(DEBIAN_PACKAGES);
}
