// `npm run mutation -- [--survivors] [MODULE...]`: mutation testing, as docs/contributors/mutation-testing.md describes it.
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { cloneCheckout } from "./src/mutation/clone.ts";
import { KNOWN_MUTANT, MODULES, type MutatedModule } from "./src/mutation/modules.ts";
import { forgetSurvivors, type Report, readReport, scoreOf } from "./src/mutation/results.ts";
import { runStryker, STRYKER_PACKAGE } from "./src/mutation/stryker.ts";
import { root } from "./src/root.ts";
import { npmInstall } from "./src/setup/dependencies.mjs";
import { runStep } from "./src/setup/step.mjs";

const GOAL_PERCENT = 90;
const output = join(root, "build/mutation");
const clone = join(output, "checkout");

function fail(message: string): never {
  console.error(`creel: ${message}`);
  process.exit(1);
}

function testModule(name: string, module: MutatedModule, onlySurvivors: boolean): Report {
  const report = join(output, `${name}.json`);
  if (onlySurvivors && existsSync(report)) forgetSurvivors(report);
  else rmSync(report, { force: true });
  runStryker(clone, module, report);
  return readReport(report);
}

function checkKnownMutant(): void {
  const { files } = testModule("known-mutant", KNOWN_MUTANT, false);
  const known = Object.values(files)
    .flatMap(({ mutants }) => mutants)
    .find(({ replacement }) => replacement === KNOWN_MUTANT.replacement);
  if (!known) fail("the known mutant does not exist: update KNOWN_MUTANT in tools/src/mutation/modules.ts");
  if (known.status !== "Killed")
    fail("the known mutant was not caught, so the tests do not run the mutated code");
  console.log("The known mutant is caught.");
}

const { values, positionals } = parseArgs({
  options: { survivors: { type: "boolean", default: false } },
  allowPositionals: true,
});
const all = Object.keys(MODULES);
const selected = (positionals.length > 0 ? positionals : all).map((name) => ({
  name,
  module: MODULES[name] ?? fail(`there is no module ${name}: choose from ${all.join(", ")}`),
}));

await runStep({
  title: "installing Stryker",
  stamp: "tools/mutation/node_modules/.installed",
  inputs: ["tools/mutation/package.json", "tools/mutation/package-lock.json"],
  outputs: ["tools/mutation/node_modules/@stryker-mutator/core"],
  run: (exec) => npmInstall(exec, ["ci"], STRYKER_PACKAGE),
});
cloneCheckout(clone);
checkKnownMutant();

const belowGoal: string[] = [];
for (const { name, module } of selected) {
  const { mutants, caught, survivors } = scoreOf(testModule(name, module, values.survivors));
  const percent = Math.floor((100 * caught) / Math.max(mutants, 1));
  const reused = values.survivors ? ", counting those that the last run caught" : "";
  console.log(`\n${name}: ${caught} of ${mutants} mutants caught (${percent}%)${reused}`);
  for (const line of survivors) console.log(`  ${line}`);
  if (percent < GOAL_PERCENT) belowGoal.push(name);
}
if (belowGoal.length > 0)
  fail(`fewer than ${GOAL_PERCENT}% of the mutants are caught in ${belowGoal.join(", ")}`);
