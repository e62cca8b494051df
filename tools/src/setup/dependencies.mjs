import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { root, SetupError } from "./checkout.mjs";
import { linkPinnedNode, pinnedNode } from "./pinned-node.mjs";
import { runStep } from "./step.mjs";

const OPTIONS = [
  // No dependency needs its install script, so all versions of npm install the same.
  "--ignore-scripts",
  // These override NODE_ENV, .npmrc, and the options of an npm command that runs setup.
  ...["--include=dev", "--include=optional", "--global=false", "--dry-run=false"],
  ...["--no-audit", "--no-fund", "--loglevel=error"],
];

/** Their executables are in optional dependencies, which npm skips silently if a download fails. */
const TOOLS = [
  "esbuild/bin/esbuild",
  "typescript/bin/tsc",
  "@biomejs/biome/bin/biome",
  "@bufbuild/buf/bin/buf",
];

/** @param {string} dir */
const manifestOf = (dir) => JSON.parse(readFileSync(join(root, dir, "package.json"), "utf8"));

/** What the manifests ask for. `npm ci` fails if the lock file does not match it. */
function declaredDependencies() {
  return [".", ...manifestOf(".").workspaces].map((dir) =>
    Object.entries(manifestOf(dir)).filter(([key]) => /dependencies$|^overrides$/i.test(key)),
  );
}

/** Installs the packages of the lock file, and checks that the pinned Node and the build tools run. */
export async function installDependencies() {
  const node = pinnedNode();
  const tools = TOOLS.map((path) => `node_modules/${path}`);
  await runStep({
    title: "installing npm dependencies",
    stamp: "node_modules/.creel/npm",
    inputs: ["package-lock.json"],
    settings: declaredDependencies(),
    outputs: [node.path, ...tools],
    async run(exec) {
      if (process.platform === "win32") {
        // npm is a batch file there, and `npm ci` cannot delete the pinned Node while that runs this script.
        const command = process.execPath === node.path ? "install --no-save" : "ci";
        await exec(`npm ${command} ${OPTIONS.join(" ")}`, [], { shell: true });
      } else await exec("npm", ["ci", ...OPTIONS]);
      if (!existsSync(node.path))
        throw new SetupError(
          `npm skipped ${node.name}@${node.version}: check that your registry serves it, and try again`,
        );
      await Promise.all(tools.map((tool) => exec(node.path, [tool, "--version"])));
    },
  });
  linkPinnedNode();
}
