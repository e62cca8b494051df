// The entry point of the npm scripts: checks the machine, builds what the command needs, and hands over to the pinned Node.
// It and src/setup are JavaScript with JSDoc types, because they run on the user's Node before anything is installed.
import { spawn } from "node:child_process";
import { join } from "node:path";
import { bundleClient, bundleDaemon, bundleDashboard } from "./src/setup/bundles.mjs";
import { currentCommit, root, SetupError } from "./src/setup/checkout.mjs";
import { whyNoContainers } from "./src/setup/containers.mjs";
import { installDependencies } from "./src/setup/dependencies.mjs";
import { generateCode } from "./src/setup/generated-code.mjs";
import { isPacking, replaceLinkToClone } from "./src/setup/git-install.mjs";
import { checkMachine } from "./src/setup/machine.mjs";
import { buildNative } from "./src/setup/native.mjs";
import { linkPinnedNode, pinnedNode } from "./src/setup/pinned-node.mjs";
import { planOf } from "./src/setup/plan.mjs";
import { stopPrograms, withProgress } from "./src/setup/progress.mjs";
import { acquireRoot, asRoot, reclaimOutput, returnToCaller } from "./src/setup/sudo.mjs";

const [command = "start", ...args] = process.argv.slice(2);
// `npm run` exports this from .npmrc, but `npm ci` refuses it in the environment (EALLOWSCRIPTS).
delete process.env.npm_config_allow_scripts;

/** @param {string[]} selection */
async function installTestPackages(selection) {
  const output = await withProgress("installing the Debian packages that tests use", (exec) =>
    exec(pinnedNode().path, ["tools/test-packages.ts", ...selection]),
  );
  for (const warning of output.match(/^Warning: cannot get .*/gm) ?? []) console.error(warning);
}

/**
 * Everything that needs npm's packages. It runs while cargo compiles.
 * @param {import("./src/setup/plan.mjs").Plan} plan
 */
async function buildWithNode(plan) {
  await installDependencies();
  await generateCode();
  await bundleDashboard();
  await Promise.all([
    bundleClient(),
    plan.server && bundleDaemon(),
    plan.testPackages && installTestPackages(plan.testPackages),
  ]);
  // Otherwise the esbuild process would hold its memory for as long as the command runs.
  await (await import("esbuild")).stop();
}

/**
 * Checks that containers can run, and returns whether root is available. Tests continue without either.
 * @param {string} purpose
 * @param {boolean | undefined} maySkip
 */
function checkPrivileges(purpose, maySkip) {
  const noRoot = acquireRoot(purpose);
  const reason = noRoot ?? whyNoContainers();
  delete process.env.CREEL_TEST_NO_CONTAINERS;
  if (reason === undefined) return true;
  if (!maySkip) throw new SetupError(`containers cannot run here, because ${reason}`);
  console.error(`Warning: the tests that need containers will be skipped, because ${reason}`);
  process.env.CREEL_TEST_NO_CONTAINERS = reason;
  return noRoot === undefined;
}

/**
 * Runs a script on the pinned Node, and returns its exit code.
 * @param {string} script
 * @param {Record<string, string> | undefined} rootVariables
 * @returns {Promise<number>}
 */
function handOver(script, rootVariables) {
  const line = [pinnedNode().path, join(root, script), ...args];
  const [program = "", ...words] = rootVariables ? asRoot(line, rootVariables) : line;
  const child = spawn(program, words, { cwd: root, stdio: "inherit" });
  for (const signal of /** @type {const} */ (["SIGINT", "SIGTERM", "SIGHUP"]))
    process.on(signal, () => child.kill(signal));
  child.on("error", (error) => console.error(`creel: ${error.message}`));
  return new Promise((resolve) => child.on("close", (code) => resolve(code ?? 1)));
}

/** Compiles the remaining programs at low priority, silently so that the demo's output is not interrupted. */
function finishBuild() {
  const line = [process.execPath, join(root, "tools/setup.mjs"), "programs"];
  const child = spawn("nice", line, { stdio: "ignore", detached: true });
  child.on("exit", (code) => {
    if (code)
      console.error("creel: the proxy did not compile, so routes will not work: npm run build shows why");
  });
  process.on("exit", () => {
    if (child.pid && child.exitCode === null && child.signalCode === null) process.kill(-child.pid);
  });
}

async function main() {
  if (command === "prepare") {
    if (!isPacking()) return linkPinnedNode();
    replaceLinkToClone();
  }
  returnToCaller();
  const plan = planOf(command, args);
  checkMachine(plan);
  const hasRoot = plan.root !== undefined && checkPrivileges(plan.root, plan.maySkip);
  if (!hasRoot) delete plan.testPackages;
  // Results are recorded for the commit that was built, and the checkout may change during a long build.
  if (command === "test") process.env.CREEL_TEST_BUILT_COMMIT = currentCommit();
  await Promise.all([plan.profile && buildNative(plan.profile), buildWithNode(plan)]);
  if (!plan.program) return;
  if (plan.finishBuild) finishBuild();
  const code = await handOver(plan.program, plan.rootVariables);
  if (plan.testPackages) reclaimOutput();
  process.exit(code);
}

try {
  await main();
} catch (error) {
  stopPrograms();
  if (!(error instanceof SetupError)) throw error;
  if (error.output) console.error(error.output);
  console.error(`creel: ${error.message}`);
  process.exit(1);
}
