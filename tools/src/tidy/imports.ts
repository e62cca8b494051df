import { posix } from "node:path";
import type { Source } from "./files.ts";

/** The folders that each folder may import, besides itself and installed packages. */
const TABLE: Record<string, string[]> = {
  shared: [],
  "node-raft-server": ["shared"],
  manager: ["shared", "node-raft-server"],
  worker: ["shared"],
  builder: ["shared"],
  bus: ["shared"],
  api: ["shared", "builder", "manager"],
  daemon: ["shared", "node-raft-server", "manager", "worker", "builder", "api", "bus", "dashboard"],
  dashboard: ["shared"],
  cli: ["shared", "bus", "dashboard"],
  sim: ["shared", "manager", "worker", "node-raft-server", "api", "cli", "e2e"],
  tools: ["shared"],
  e2e: ["tools"],
  bench: ["tools", "e2e", "node-raft-server", "shared", "manager", "worker"],
};

/** The reference is made from the tables of every folder. */
const READS_ALL_TABLES = "tools/src/generate/reference/";

function folderOf(specifier: string, from: string): string | undefined {
  if (specifier.endsWith("/package.json")) return undefined;
  if (specifier.startsWith("@creel/")) return specifier.split("/")[1];
  if (specifier === "node-raft-server" || specifier.startsWith("node-raft-server/"))
    return "node-raft-server";
  if (specifier.startsWith("."))
    return posix.normalize(posix.join(posix.dirname(from), specifier)).split("/")[0];
  return undefined;
}

/** Checks imports against the table in docs/architecture.md. */
export function checkImports(files: Source[]): string[] {
  const complaints: string[] = [];
  for (const { path, text } of files) {
    const folder = path.split("/")[0];
    const allowed = TABLE[folder];
    if (!/\.tsx?$/.test(path) || allowed === undefined || path.startsWith(READS_ALL_TABLES)) continue;
    for (const match of text.matchAll(
      /^\s*(?:import|export)\b[^;]*?from\s+"([^"]+)"|\bimport\("([^"]+)"\)/gm,
    )) {
      const specifier = (match[1] ?? match[2])!;
      const target = folderOf(specifier, path);
      if (target === undefined || target === folder || allowed.includes(target)) continue;
      complaints.push(
        `${path}: imports ${specifier}, but ${folder}/ may import only ${allowed.join(", ") || "nothing"}`,
      );
    }
  }
  return complaints;
}
