import { KNOWN } from "../../../buildkit-suite/known.ts";
import { runBuildkitSuite, SUITE_FLAGS } from "../../../src/conformance/buildkit-suite.ts";
import { assertOnlyKnown } from "../../../src/conformance/go.ts";
import { useLab } from "../../../src/lab/fixture.ts";

/** Runs only the tests whose names match, such as `TestCopy`. */
const PATTERN = process.env.CREEL_TEST_PATTERN ?? "";

describe("BuildKit's Dockerfile tests", function () {
  this.timeout(3_600_000);
  const fixture = useLab({ nodes: 1, managers: 1, join: false, flags: SUITE_FLAGS });

  it("fail only where it is known", async () => {
    assertOnlyKnown(await runBuildkitSuite(fixture.lab, PATTERN), KNOWN);
  });
});
