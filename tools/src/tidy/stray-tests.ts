import type { Source } from "./files.ts";

const LOOKS_LIKE_TEST = /\.(test|spec)\.(tsx?|mjs)$/;
/** Where tools/src/testing/stages.ts looks for tests. */
const IS_RUN = /^([^/]+\/test|e2e\/release)\/.*\.test\.ts$/;

/** Checks that no test file has a folder or name that keeps it from running. */
export function checkStrayTests(files: Source[]): string[] {
  return files
    .filter(({ path }) => LOOKS_LIKE_TEST.test(path) && !IS_RUN.test(path))
    .map(({ path }) => `${path} never runs: name it *.test.ts, in its workspace's test folder`);
}
