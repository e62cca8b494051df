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

/**
 * Runs an install command of npm, which on Windows is a batch file.
 * @type {(exec: import("./progress.mjs").Exec, command: string[], cwd: string) => Promise<string>}
 */
export function npmInstall(exec, command, cwd) {
  const args = [...command, ...OPTIONS];
  if (process.platform === "win32") return exec(`npm ${args.join(" ")}`, [], { cwd, shell: true });
  return exec("npm", args, { cwd });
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
      // On Windows, `npm ci` cannot delete the pinned Node while that runs this script.
      const isInUse = process.platform === "win32" && process.execPath === node.path;
      await npmInstall(exec, isInUse ? ["install", "--no-save"] : ["ci"], root);
      if (!existsSync(node.path))
        throw new SetupError(
          `npm skipped ${node.name}@${node.version}: check that your registry serves it, and try again`,
        );
      await Promise.all(tools.map((tool) => exec(node.path, [tool, "--version"])));
    },
  });
  linkPinnedNode();
}
