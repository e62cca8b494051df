// Runs Stryker on one module in the clone.
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { root } from "../root.ts";
import type { MutatedModule } from "./modules.ts";

/** The package that installs Stryker. */
export const STRYKER_PACKAGE: string = join(root, "tools/mutation");

/** The remaining mutators change conditions, filters, minima and maxima, or remove a call to a check. */
const EXCLUDED_MUTATORS = [
  ...["ArithmeticOperator", "ArrayDeclaration", "ArrowFunction", "AssignmentOperator", "BitwiseOperator"],
  ...["BlockStatement", "ObjectLiteral", "OptionalChaining", "Regex", "StringLiteral", "UnaryOperator"],
  "UpdateOperator",
];
const TIMEOUT_MS = 60_000;
/** Each run leaves a little memory behind. */
const RUNS_PER_PROCESS = 300;
const DECLARATION = /^(?:export )?(?:async )?(?:function|const|class|interface|type) (\w+)/;

/** Converts `file#name,name` to the line ranges of these top-level declarations. A file alone stays as it is. */
export function rangesOf(checkout: string, source: string): string[] {
  const [path = "", names] = source.split("#");
  const lines = readFileSync(join(checkout, path), "utf8").split("\n");
  if (names === undefined) return [path];
  return names.split(",").map((name) => {
    const start = lines.findIndex((line) => DECLARATION.exec(line)?.[1] === name);
    if (start < 0) throw new Error(`${path} does not declare ${name}`);
    const next = lines.findIndex((line, i) => i > start && DECLARATION.test(line));
    return `${path}:${start + 1}-${next < 0 ? lines.length : next}`;
  });
}

/** The tests are bundled after Stryker has instrumented the sources, for tools/mutation/bundle-runner.mjs. */
function bundleCommand(clone: string, tests: string[]): string {
  writeFileSync(join(clone, "tests.ts"), tests.map((path) => `import "./${path}";\n`).join(""));
  const url = `'${pathToFileURL(join(clone, "tests.cjs"))}'`;
  return `esbuild tests.ts --outfile=tests.cjs --bundle --platform=node --external:*.node --define:import.meta.url=${url}`;
}

/** Writes the results to `report`. Mutants that are already in that file are not tested again, unless their code has changed. */
export function runStryker(clone: string, { sources, tests }: MutatedModule, report: string): void {
  const config = {
    mutate: sources.flatMap((source) => rangesOf(clone, source)),
    mutator: { excludedMutations: EXCLUDED_MUTATORS },
    plugins: ["ignore-messages.mjs", "bundle-runner.mjs"].map((name) => join(STRYKER_PACKAGE, name)),
    ignorers: ["messages"],
    // In Stryker's sandbox, `@creel/*` would resolve to code without mutants.
    inPlace: true,
    disableTypeChecks: false,
    buildCommand: bundleCommand(clone, tests),
    testRunner: "bundle",
    coverageAnalysis: "perTest",
    maxTestRunnerReuse: RUNS_PER_PROCESS,
    concurrency: 1,
    timeoutMS: TIMEOUT_MS,
    incremental: true,
    incrementalFile: report,
    reporters: process.stdout.isTTY ? ["progress"] : [],
    logLevel: "error",
  };
  writeFileSync(join(clone, "stryker.config.json"), JSON.stringify(config));
  const stryker = join(STRYKER_PACKAGE, "node_modules/@stryker-mutator/core/bin/stryker.js");
  const env = { ...process.env, NODE_COMPILE_CACHE: join(clone, "node_modules/.cache") };
  execFileSync(process.execPath, [stryker, "run"], { cwd: clone, env, stdio: "inherit" });
}
