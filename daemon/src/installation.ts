import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { Random } from "@creel/shared";
import { writeDurablySync } from "@creel/shared/durable-file";

/** The directory of the checkout or package. This file must be two folders deep, like the bundle in build/creeld. */
export const root = fileURLToPath(new URL("../..", import.meta.url));

/** The version in package.json. */
export function creelVersion(): string {
  return JSON.parse(readFileSync(join(root, "package.json"), "utf8")).version;
}

/** The commit of a checkout; empty for a package. */
export function creelCommit(): string {
  try {
    const git = join(root, ".git");
    const head = readFileSync(join(git, "HEAD"), "utf8").trim();
    const ref = /^ref: (.*)$/.exec(head)?.[1];
    return (ref === undefined ? head : readFileSync(join(git, ref), "utf8").trim()).slice(0, 12);
  } catch {
    // this is no git checkout
    return "";
  }
}

export function storedEngineId(dataRoot: string): string | undefined {
  const path = join(dataRoot, "engine-id");
  return existsSync(path) ? readFileSync(path, "utf8").trim() : undefined;
}

/** The id of this node's engine, which is created once and stored in the data root. */
export function engineId(dataRoot: string, random: Random): string {
  const path = join(dataRoot, "engine-id");
  const stored = storedEngineId(dataRoot);
  if (stored !== undefined) return stored;
  const hex = Buffer.from(random.bytes(16)).toString("hex");
  const id = hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, "$1-$2-$3-$4-$5");
  mkdirSync(dataRoot, { recursive: true, mode: 0o711 });
  writeDurablySync(path, `${id}\n`);
  return id;
}
