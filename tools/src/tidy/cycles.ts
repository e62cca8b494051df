import { posix } from "node:path";
import type { Source } from "./files.ts";
import { rustImports } from "./rust-imports.ts";

const CRATE_ROOT = /^(.*\/src)\/.*\.rs$/;
const IMPORTS = /^\s*(?:import|export)\b[^;]*?from\s+"(\.[^"]+)"|\bimport\("(\.[^"]+)"\)/gm;

/** Folders that only sort modules by topic. They are not layers, so each of their entries is checked as a module of `src`. */
const TOPICS = [/^e2e\/src\/(apps|clients|conformance|faults|images|inspect|lab|servers|trees)\//];

/** An import between two entries (files or folders) of the same folder. */
interface Edge {
  from: string;
  to: string;
  /** One of the imports, as an example. */
  example: string;
}

/**
 * Checks that the files and folders of each folder do not import each other in a circle, also by `import()`. So every folder can be read from
 * the bottom up. The same holds for the modules of each crate.
 */
export function checkCycles(files: Source[]): string[] {
  const crates = new Set(files.flatMap(({ path }) => CRATE_ROOT.exec(path)?.[1] ?? []));
  const imports = [
    ...files.flatMap(typeScriptImports),
    ...[...crates].flatMap((root) => rustImports(files, root)),
  ];
  return cyclesAmong(imports.flatMap(([importer, imported]) => siblingsOf(importer, imported) ?? []));
}

/** The relative imports of a file, as pairs of paths. Tests are left out. */
export function typeScriptImports({ path, text }: Source): [string, string][] {
  if (!path.endsWith(".ts") || path.includes("/test/")) return [];
  return [...text.matchAll(IMPORTS)].map(([, named, dynamic]) => [
    path,
    posix.join(posix.dirname(path), named ?? dynamic ?? ""),
  ]);
}

/** The entries of the deepest common folder in which the two files are. */
function siblingsOf(importer: string, imported: string): Edge | undefined {
  const from = modulePath(importer);
  const to = modulePath(imported);
  const depth = from.findIndex((part, i) => part !== to[i]);
  if (depth < 0 || depth === to.length) return undefined;
  const entry = (path: string[]) => path.slice(0, depth + 1).join("/");
  return { from: entry(from), to: entry(to), example: `${importer} imports ${imported}` };
}

function modulePath(path: string): string[] {
  const parts = path.split("/");
  return TOPICS.some((topic) => topic.test(path)) ? parts.toSpliced(2, 2, `${parts[2]}/${parts[3]}`) : parts;
}

function cyclesAmong(edges: Edge[]): string[] {
  const imports = new Map<string, Set<string>>();
  for (const { from, to } of edges) imports.set(from, (imports.get(from) ?? new Set()).add(to));
  const reaches = (start: string, goal: string) => {
    const seen = new Set([start]);
    for (const entry of seen) for (const next of imports.get(entry) ?? []) seen.add(next);
    return seen.has(goal);
  };
  const distinct = new Map(edges.map((edge) => [`${edge.from} ${edge.to}`, edge]));
  return [...distinct.values()]
    .filter(({ from, to }) => reaches(to, from))
    .map(({ from, to, example }) => `import cycle between ${from} and ${to}: ${example}`);
}
