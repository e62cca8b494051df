// Loaded by .mocharc.json, so that a file behaves the same in tools/test.ts and by itself.
import "../servers.ts";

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
