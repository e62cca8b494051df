import { KNOWN } from "../../../buildkit-suite/known.ts";
import { runBuildkitSuite, SUITE_FLAGS } from "../../../src/buildkit-suite.ts";
import { useLab } from "../../../src/fixture.ts";
import { assertOnlyKnown } from "../../../src/go.ts";

/** Runs only the tests whose names match, such as `TestCopy`. */
const PATTERN = process.env.CREEL_TEST_PATTERN ?? "";

describe("BuildKit's Dockerfile tests", function () {
  this.timeout(3_600_000);
  const fixture = useLab({ nodes: 1, managers: 1, join: false, flags: SUITE_FLAGS });

  it("fail only where it is known", async () => {
    assertOnlyKnown(await runBuildkitSuite(fixture.lab, PATTERN), KNOWN);
  });
});
