import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../root.ts";
import { packNpm } from "./npm.ts";
import { version } from "./tree.ts";

/** npm reads the first line to make the command, also on Windows. */
const START = `#!/usr/bin/env node
require("./main.cjs");
`;

/** Makes the npm package of `creel` alone, which runs on the user's own Node on any system. Returns its path. */
export function packClient(directory: string): string {
  const { license, engines } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const description = "The command line of Creel, a container orchestrator for small teams.";
  const manifest = {
    name: "creel-client",
    version,
    description,
    license,
    engines,
    bin: { creel: "build/creel/creel.cjs" },
  };
  const tree = join(directory, "client.tree");
  try {
    mkdirSync(join(tree, "build/creel"), { recursive: true });
    for (const path of ["build/creel/main.cjs", "LICENSE"]) cpSync(join(root, path), join(tree, path));
    writeFileSync(join(tree, manifest.bin.creel), START, { mode: 0o755 });
    writeFileSync(join(tree, "package.json"), `${JSON.stringify(manifest, undefined, 2)}\n`);
    return packNpm(tree, directory, 9, manifest.name);
  } finally {
    rmSync(tree, { recursive: true, force: true });
  }
}
