import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type BuildOptions, buildSync } from "esbuild";
import { removeTreeSync } from "../../../shared/src/host/remove-tree.ts";
import { PUBLISHER_FILE, type Publisher } from "../../../shared/src/release/release.ts";
import { root } from "../root.ts";
import { clientComponents } from "./components.ts";
import { NOTICES, noticesOf } from "./notices.ts";
import { packNpm } from "./npm.ts";
import { version } from "./tree.ts";

/** Polyfills for the JavaScript features that Node 20 lacks. */
const POLYFILLS = [
  "iterator",
  "set",
  "map/group-by",
  "object/group-by",
  "array/from-async",
  "promise/with-resolvers",
  "promise/try",
  "regexp/escape",
];
const PROGRAM = "build/creel/program.cjs";
const START = `
  if (!RegExp.escape) { ${POLYFILLS.map((name) => `require("core-js/es/${name}");`).join(" ")} }
  require("./${PROGRAM}");`;
const BUILD_OPTIONS: BuildOptions = {
  bundle: true,
  platform: "node",
  target: "node20.19",
  minifyWhitespace: true,
  logLevel: "error",
};

/** Builds the client-only npm package, which runs on the user's Node on any platform. Returns its path. */
export function packClient(directory: string, publisher?: Publisher): string {
  const { license, engines } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const description = "The command line of Creel, a container orchestrator for small teams.";
  const manifest = {
    name: "creel-client",
    version,
    description,
    license,
    engines,
    bin: { creel: "build/creel/main.cjs" },
  };
  const tree = join(directory, "client.tree");
  try {
    buildSync({
      ...BUILD_OPTIONS,
      stdin: { contents: START, resolveDir: root },
      outfile: join(tree, PROGRAM),
    });
    buildSync({
      ...BUILD_OPTIONS,
      entryPoints: [join(root, manifest.bin.creel)],
      outfile: join(tree, manifest.bin.creel),
      // npm needs the shebang to create the command, even on Windows.
      banner: { js: "#!/usr/bin/env node" },
    });
    cpSync(join(root, "LICENSE"), join(tree, "LICENSE"));
    writeFileSync(join(tree, NOTICES), noticesOf(clientComponents()));
    if (publisher) writeFileSync(join(tree, PUBLISHER_FILE), JSON.stringify(publisher));
    writeFileSync(join(tree, "package.json"), `${JSON.stringify(manifest, undefined, 2)}\n`);
    return packNpm(tree, directory, 9, manifest.name);
  } finally {
    removeTreeSync(tree);
  }
}
