// Loaded by .mocharc.json, so that a file behaves the same in tools/test.ts and by itself.
import { once } from "node:events";
import { setTimeout as delay } from "node:timers/promises";
import { inspect } from "node:util";
import "../servers.ts";

const LEFTOVER_WORK_MS = 1_000;

process.env.CREEL_TEST_SEED ||= "1";

const isSelected = ({ title }: { title: string }): boolean =>
  Boolean(process.env.CREEL_TEST_LONG) || !title.endsWith("[long]");

function arrange(suite: Mocha.Suite): void {
  suite.tests = suite.tests.filter(isSelected);
  suite.suites = suite.suites.filter(isSelected);
  if (process.env.CREEL_TEST_REVERSE) {
    suite.tests.reverse();
    suite.suites.reverse();
  }
  suite.suites.forEach(arrange);
}

/** Leaves out tests and suites whose title ends with `[long]`, unless CREEL_TEST_LONG is set. CREEL_TEST_REVERSE reverses the rest. */
export const mochaHooks: Mocha.RootHookObject = {
  beforeAll(this: Mocha.Context): void {
    arrange(this.runnable().parent!);
  },
};

// Mocha 12 ignores unhandled rejections. A test may still await a promise after it has been rejected.
const unhandled = new Map<Promise<unknown>, unknown>();
process.on("unhandledRejection", (reason, promise) => unhandled.set(promise, reason));
process.on("rejectionHandled", (promise) => unhandled.delete(promise));

/** Fails the run if a rejection was never handled, as after a forgotten `await`. It first lets the last test's work finish. */
export async function mochaGlobalTeardown(): Promise<void> {
  await Promise.race([once(process, "beforeExit"), delay(LEFTOVER_WORK_MS, undefined, { ref: false })]);
  if (unhandled.size > 0) throw new Error(`unhandled rejections: ${inspect([...unhandled.values()])}`);
}
