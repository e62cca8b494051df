// The bundles of creeld, creel and the dashboard. None of them needs a native program.
import { existsSync, lstatSync, readdirSync, rmSync, symlinkSync, utimesSync } from "node:fs";
import { dirname, join } from "node:path";
import { root } from "./checkout.mjs";
import { pinnedNode } from "./pinned-node.mjs";
import { runStep } from "./step.mjs";

/** @param {string[]} workspaces */
const sourcesOf = (workspaces) => [
  ...["package.json", "package-lock.json", "tsconfig.json", "tools/src/setup/bundles.mjs"],
  ...workspaces.flatMap((dir) => [`${dir}/src`, `${dir}/package.json`, `${dir}/tsconfig.json`]),
];

/**
 * @param {string} name
 * @param {string[]} inputs
 * @param {string} output
 * @param {import("esbuild").BuildOptions} options
 */
async function bundle(name, inputs, output, options) {
  /** @type {string[]} */
  let read = [];
  await runStep({
    title: `bundling ${name}`,
    stamp: `build/stamps/${name}`,
    inputs,
    outputs: [output],
    async run(exec) {
      // Not yet installed when setup starts.
      const { build } = await import("esbuild");
      const outdir = join(root, dirname(output));
      if (existsSync(outdir)) for (const file of readdirSync(outdir)) rmSync(join(outdir, file));
      const { metafile } = await build({
        ...options,
        absWorkingDir: root,
        outdir,
        bundle: true,
        platform: "node",
        // Names are kept for stack traces.
        minifyWhitespace: true,
        minifySyntax: true,
        sourcemap: true,
        sourcesContent: false,
        metafile: true,
      });
      read = Object.keys(metafile.inputs).map((path) => path.replace(/ with \{.*\}$/, ""));
      await exec(pinnedNode().path, [output, "--version"]);
    },
    filesRead: () => read,
  });
  // The scripts in bin/ compare times, and after switching branches and back the same sources are newer.
  utimesSync(join(root, output), new Date(), new Date());
}

/** From a bundle, creeld starts faster and takes a fifth less memory (bench/PROFILES.md). */
export async function bundleDaemon() {
  const inputs = sourcesOf([
    "shared",
    "node-raft-server",
    "manager",
    "worker",
    "builder",
    "bus",
    "api",
    "daemon",
  ]);
  const http = "tools/src/setup/node-http.cjs";
  await bundle("creeld", [...inputs, "dashboard/server", "dashboard/dist", http], "build/creeld/main.mjs", {
    entryPoints: [
      "daemon/src/main.ts",
      "builder/src/solve/planner-thread.ts",
      "worker/src/failover/renewer-main.ts",
      "worker/src/tasks/template-thread.ts",
    ],
    entryNames: "[name]",
    format: "esm",
    splitting: true,
    alias: { "node:http": `./${http}` },
    // With a single non-ASCII character in a comment, Node keeps the whole file in two bytes for each.
    legalComments: "external",
    outExtension: { ".js": ".mjs" },
    // CommonJS libraries call require for Node's own modules.
    banner: {
      js: 'import{createRequire as requireFrom}from"node:module";const require=requireFrom(import.meta.url);',
    },
  });
  const addon = join(root, "build/creeld/raft.node");
  // The link dangles until the addon is compiled.
  if (!lstatSync(addon, { throwIfNoEntry: false })) symlinkSync("../../node-raft-server/raft.node", addon);
}

/** Bundles the dashboard's pages, which both programs contain. */
export async function bundleDashboard() {
  await runStep({
    title: "bundling the dashboard",
    stamp: "build/stamps/dashboard",
    inputs: [...sourcesOf(["shared", "dashboard"]), "dashboard/build.ts"],
    outputs: ["dashboard/dist/files.js"],
    run: (exec) => exec(pinnedNode().path, ["dashboard/build.ts"]),
  });
}

/** Bundles the client into one file, which Node starts faster than many, and its launcher into another. */
export async function bundleClient() {
  const inputs = [...sourcesOf(["shared", "bus", "dashboard", "cli"]), "dashboard/server", "dashboard/dist"];
  await bundle("creel", inputs, "build/creel/main.cjs", {
    entryPoints: { main: "cli/src/launcher/main.ts", program: "cli/src/main.ts" },
    format: "cjs",
    outExtension: { ".js": ".cjs" },
    // As literals, the Unicode patterns of string-width would be checked whenever the bundle is parsed.
    supported: { "dynamic-import": false, "regexp-set-notation": false },
  });
}
