import { KNOWN } from "../../../buildah-conformance/known.ts";
import { runBuildahConformance } from "../../../src/conformance/buildah-conformance.ts";
import { assertOnlyKnown } from "../../../src/conformance/go.ts";
import { useLab } from "../../../src/lab/fixture.ts";

/** Runs only the tests whose names match, such as `copy`. */
const PATTERN = process.env.CREEL_TEST_PATTERN ?? "";

describe("buildah's conformance tests", function () {
  this.timeout(3_600_000);
  const fixture = useLab({ nodes: 1, managers: 1, join: false });

  it("fail only where it is known", async () => {
    assertOnlyKnown(await runBuildahConformance(fixture.lab, PATTERN), KNOWN);
  });
});
