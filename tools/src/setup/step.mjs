// A build step runs when its inputs or outputs have changed, and counts as done only once its result is checked.
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join, relative, resolve, sep } from "node:path";
import { root, SetupError } from "./checkout.mjs";
import { withProgress } from "./progress.mjs";

/**
 * Paths are relative to the checkout.
 * @typedef {object} Step
 * @property {string} title
 * @property {string} stamp The file that holds the digest of the last successful run.
 * @property {string[]} inputs Files and directories. Every file in a directory counts, whatever its name.
 * @property {unknown} [settings] Whatever else affects the result, such as a compiler's version.
 * @property {string[]} outputs
 * @property {(exec: import("./progress.mjs").Exec) => Promise<unknown>} run
 * @property {() => string[]} [filesRead] What the tool says it has read. A source that `inputs` does not cover fails the step.
 */

/** Directories that tools fill. They are no inputs: lock files and sources determine their content. An old checkout may have a target in runtime-native. */
const DERIVED = /(^|\/)node_modules(\/|$)|^(runtime-native\/)?target(\/|$)/;

/** @type {(path: string, parent: string) => boolean} */
const isWithin = (path, parent) => `${path}/`.startsWith(`${parent}/`);
/** @param {string} path */
const isDerived = (path) => DERIVED.test(path);

/** @type {(step: Pick<Step, "inputs" | "settings">, base: string) => string} */
function digest({ inputs, settings }, base) {
  const hash = createHash("sha256").update(JSON.stringify([settings]));
  /** @param {string} path */
  const visit = (path) => {
    if (isDerived(path)) return;
    const full = join(base, path);
    const stats = statSync(full, { throwIfNoEntry: false });
    if (stats?.isDirectory()) for (const name of readdirSync(full).sort()) visit(`${path}/${name}`);
    else if (stats?.isFile()) hash.update(`${path}\0${stats.size}\0`).update(readFileSync(full));
  };
  for (const path of inputs) visit(path);
  return hash.digest("hex");
}

/** @type {(step: Step, base: string) => string} */
const outputDigest = ({ outputs }, base) => digest({ inputs: outputs }, base);

/** @type {(step: Step, base: string) => void} */
function checkResult({ inputs, outputs, filesRead }, base) {
  const missing = outputs.find((path) => !existsSync(resolve(base, path)));
  if (missing) throw new SetupError(`it did not create ${missing}`);
  const unwatched = filesRead?.()
    .map((path) => relative(base, resolve(base, path)).replaceAll(sep, "/"))
    .find((path) => !isDerived(path) && !["..", ...inputs].some((input) => isWithin(path, input)));
  if (unwatched)
    throw new SetupError(`it reads ${unwatched}: add that to the step's inputs in tools/src/setup`);
}

/**
 * Whether the outputs are intact and were made from the current inputs.
 * @param {Step} step
 */
export function isFresh(step, base = root) {
  return (
    [step.stamp, ...step.outputs].every((path) => existsSync(resolve(base, path))) &&
    readFileSync(join(base, step.stamp), "utf8") === digest(step, base) + outputDigest(step, base)
  );
}

/**
 * Runs the step unless it is fresh.
 * @param {Step} step
 */
export async function runStep(step, base = root) {
  if (isFresh(step, base)) return;
  const stamp = join(base, step.stamp);
  // Both before the run: a failure may damage the outputs, and an edit during the run must cause another one.
  rmSync(stamp, { force: true });
  const value = digest(step, base);
  await withProgress(step.title, async (exec) => {
    await step.run(exec);
    checkResult(step, base);
  });
  mkdirSync(dirname(stamp), { recursive: true });
  writeFileSync(stamp, value + outputDigest(step, base));
}
