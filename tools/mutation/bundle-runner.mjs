// A Stryker plugin that runs a bundle of Mocha tests. Starting a process for each mutant would take most of the time, so
// it compiles the bundle once, and evaluates it again for each mutant. No module's state outlives a run.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { compileFunction } from "node:vm";
import Mocha from "mocha";
import { mochaHooks } from "../src/testing/mocha-hooks.ts";

/** A test hangs if the process has had nothing to do for this long. Unlike a timeout, that does not depend on the load. */
const MAX_IDLE_MS = 3_000;
const PASSED = 0;

const idleMs = () => performance.eventLoopUtilization().idle;

/** Runs the tests with these titles, or all, until one fails. `state` is what the instrumented code reads and records. */
function runTests(evaluate, state, titles) {
  globalThis.__stryker__ = state;
  const mocha = new Mocha({ bail: true, timeout: 0, reporter: class {}, rootHooks: mochaHooks });
  mocha.suite.emit("pre-require", globalThis, "", mocha);
  if (titles) mocha.grep(new RegExp(`^(${titles.map(RegExp.escape).join("|")})$`));
  const [passed, { promise, resolve: finish }] = [[], Promise.withResolvers()];
  let [title, idleBefore, failure] = [titles?.[0], idleMs(), undefined];
  const fail = (error) => {
    failure ??= { title, message: `${title}: ${error.stack}` };
  };
  const end = () => finish({ passed, failure });
  const watch = setInterval(() => {
    if (idleMs() - idleBefore < MAX_IDLE_MS) return;
    fail(new Error("the test hangs"));
    end();
  }, 100);
  try {
    evaluate();
    const runner = mocha.run(end);
    runner.on("test", (test) => {
      [title, idleBefore] = [test.fullTitle(), idleMs()];
      state.currentTestId = title;
    });
    runner.on("test end", () => delete state.currentTestId);
    runner.on("pass", (test) =>
      passed.push({ id: title, name: title, status: PASSED, timeSpentMs: test.duration }),
    );
    runner.on("fail", (_, error) => fail(error));
    void promise.then(() => runner.dispose());
  } catch (error) {
    fail(error);
    end();
  }
  return promise.finally(() => clearInterval(watch));
}

function bundleRunner() {
  const path = resolve("tests.cjs");
  const source = `"use strict";${readFileSync(path, "utf8")}`;
  const bundle = compileFunction(source, ["require", "module"], { filename: path });
  const evaluate = () => bundle(createRequire(path), {});
  return {
    capabilities: () => ({ reloadEnvironment: true }),
    async dryRun() {
      const state = {};
      const { passed, failure } = await runTests(evaluate, state);
      if (failure) return { status: "error", errorMessage: failure.message };
      return { status: "complete", tests: passed, mutantCoverage: state.mutantCoverage };
    },
    async mutantRun({ activeMutant, testFilter, hitLimit }) {
      // Beyond the limit, the mutant throws, which ends an endless loop.
      const state = { activeMutant: activeMutant.id, hitCount: 0, hitLimit };
      const { passed, failure } = await runTests(evaluate, state, testFilter);
      const nrOfTests = passed.length;
      if (!failure) return { status: "survived", nrOfTests };
      const killedBy = failure.title ? [failure.title] : [];
      const { failure: anyway } = await runTests(evaluate, {}, killedBy);
      if (anyway)
        return { status: "error", errorMessage: `it fails without the mutant too: ${anyway.message}` };
      return { status: "killed", killedBy, failureMessage: failure.message.slice(0, 500), nrOfTests };
    },
  };
}

export const strykerPlugins = [{ kind: "TestRunner", name: "bundle", factory: bundleRunner }];
