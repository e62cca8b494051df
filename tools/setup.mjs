// The entry point of the npm scripts: checks the machine, builds what the command needs, and hands over to the pinned Node.
// It and src/setup are JavaScript with JSDoc types, because they run on the user's Node before anything is installed.
import { spawn } from "node:child_process";
import { join } from "node:path";
import { bundleClient, bundleDaemon } from "./src/setup/bundles.mjs";
import { root, SetupError } from "./src/setup/checkout.mjs";
import { installDependencies } from "./src/setup/dependencies.mjs";
import { generateCode } from "./src/setup/generated-code.mjs";
import { isPacking, replaceLinkToClone } from "./src/setup/git-install.mjs";
import { checkMachine } from "./src/setup/machine.mjs";
import { buildNative } from "./src/setup/native.mjs";
import { linkPinnedNode, pinnedNode } from "./src/setup/pinned-node.mjs";
import { planOf } from "./src/setup/plan.mjs";
import { stopPrograms, withProgress } from "./src/setup/progress.mjs";

const [command = "start", ...args] = process.argv.slice(2);
// `npm run` exports this from .npmrc, but `npm ci` refuses it in the environment (EALLOWSCRIPTS).
delete process.env.npm_config_allow_scripts;

/** @param {string[]} selection */
async function installTestPackages(selection) {
  const output = await withProgress("installing the Debian packages that tests use", (exec) =>
    exec(pinnedNode().path, ["tools/test-packages.ts", ...selection]),
  );
  if (/^Warning: cannot /m.test(output)) console.error(output);
}

/**
 * Everything that needs npm's packages. It runs while cargo compiles.
 * @param {import("./src/setup/plan.mjs").Plan} plan
 */
async function buildWithNode(plan) {
  await installDependencies();
  await generateCode();
  await Promise.all([
    bundleClient(),
    plan.server && bundleDaemon(),
    plan.testPackages && installTestPackages(plan.testPackages),
  ]);
  // Its process would hold its memory for as long as the command runs.
  await (await import("esbuild")).stop();
}

/** @param {string} program */
function handOver(program) {
  const child = spawn(pinnedNode().path, [join(root, program), ...args], { cwd: root, stdio: "inherit" });
  for (const signal of /** @type {const} */ (["SIGINT", "SIGTERM", "SIGHUP"]))
    process.on(signal, () => child.kill(signal));
  child.on("exit", (code) => process.exit(code ?? 1));
}

async function main() {
  if (command === "prepare") {
    if (!isPacking()) return linkPinnedNode();
    replaceLinkToClone();
  }
  const plan = planOf(command, args);
  checkMachine(plan);
  await Promise.all([plan.profile && buildNative(plan.profile), buildWithNode(plan)]);
  if (plan.program) handOver(plan.program);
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
