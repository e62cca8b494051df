import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../root.ts";
import type { Component } from "./components.ts";

/** The file name of the third-party notices in packages and in a release. */
export const NOTICES = "THIRD-PARTY-NOTICES.txt";

/** Fallback texts for components that name a licence but do not include it. */
const STANDARD_TEXTS = {
  "Apache-2.0": "LICENSE",
  "BSD-3-Clause": "deploy/licenses/BSD-3-Clause.txt",
  MIT: "deploy/licenses/MIT.txt",
};

const HEAD = `Creel contains the software below, unchanged. Each text follows the components to which it applies.
Their source is at crates.io (cargo), npmjs.com (npm), or their own projects, under the names and versions given here.
Where a component offers a choice of licences, Creel does not take it under the GPL or LGPL.`;

function textsOf({ name, license, licenseFiles }: Component): string[] {
  const standard = Object.entries(STANDARD_TEXTS)
    .filter(([id]) => license.split(/[ ()]/).includes(id))
    .map(([, path]) => join(root, path));
  const files = licenseFiles.length > 0 ? licenseFiles : standard;
  if (files.length === 0) throw new Error(`${name} has no licence file: add ${license} to deploy/licenses`);
  return files.map((file) => readFileSync(file, "utf8").replaceAll("\r", "").trim());
}

/** The licence texts of the components. Identical texts are printed once. */
export function noticesOf(components: Component[]): string {
  const users = new Map<string, Set<string>>();
  for (const component of components) {
    const { name, version, origin, license, authors } = component;
    const line = `${name} ${version} (${origin}; ${license})${authors.length > 0 ? ` by ${authors.join(", ")}` : ""}`;
    for (const text of textsOf(component)) users.set(text, (users.get(text) ?? new Set<string>()).add(line));
  }
  const sections = [...users].map(([text, lines]) => `${[...lines].join("\n")}\n\n${text}`);
  return `${[HEAD, ...sections].join(`\n\n${"=".repeat(100)}\n`)}\n`;
}
