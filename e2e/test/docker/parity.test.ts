import assert from "node:assert/strict";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { docker } from "../../src/clients/cli.ts";
import { loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { NodeDockerd } from "../../src/servers/dockerd.ts";
import { DIFFERENCES } from "./parity/differences.ts";
import { laptop, mounts } from "./parity/mounts.ts";
import { parityImage } from "./parity/project.ts";
import { deployments, failures, lifecycle, startAndCrash } from "./parity/scenarios.ts";
import { ComposeSide, CREEL_NODE, CreelSide, DOCKER_NODE, type Side } from "./parity/sides.ts";

const EXPECTED = DIFFERENCES.flatMap(({ facts }) => facts);
const matches = (value: string, expected: string | RegExp): boolean =>
  typeof expected === "string" ? value === expected : expected.test(value);

describe("a project under Docker Compose and under Creel", function () {
  this.timeout(1_800_000);
  let dockerd: NodeDockerd;
  after(() => dockerd?.stop());
  const fixture = useLab({ nodes: 2, join: false });
  before(async () => {
    const { lab } = fixture;
    takeOffline(lab);
    const image = await parityImage();
    await loadEverywhere(lab, [image]);
    await docker(lab, CREEL_NODE).ok("swarm", "init", `--advertise-addr=${lab.node(CREEL_NODE).address}`);
    dockerd = await new NodeDockerd(lab, DOCKER_NODE).start(image);
  });

  /**
   * Runs the scenario on both engines, asserts that the observations are equal or differ as documented, and returns
   * their keys.
   */
  async function compare(name: string, scenario: (side: Side) => Promise<unknown>): Promise<string[]> {
    const [compose, creel] = [new ComposeSide(fixture.lab, name, dockerd), new CreelSide(fixture.lab, name)];
    const runs = [compose, creel].map((side) =>
      scenario(side).finally(() => side.run("down", "-v", "--remove-orphans")),
    );
    await Promise.allSettled(runs);
    for (const { project } of [compose, creel])
      rmSync(join(project.dir, "data"), { recursive: true, force: true });
    await Promise.all(runs);
    const wrong = [...compose.observed].flatMap(([key, reference]) => {
      const actual = creel.observed.get(key) ?? "";
      const known = EXPECTED.find(([pattern]) => pattern.test(key));
      // a connection that fails under both engines is a bug in the test
      const isRight = known
        ? matches(reference, known[1]) && matches(actual, known[2])
        : reference === actual && reference !== "no";
      return isRight ? [] : `${key}: Compose has "${reference}", Creel has "${actual}"`;
    });
    assert.deepEqual(wrong, []);
    return [...compose.observed.keys()];
  }

  it("differs only as the manual says after a start and a crash", async () => {
    await compare("shop", startAndCrash);
  });

  for (const [name, scenario] of Object.entries({ lifecycle, failures, deployments, mounts, laptop }))
    it(`shows exactly the manual's differences in its ${name} [long]`, async () => {
      const keys = await compare(scenario === lifecycle ? "shop" : name, scenario);
      for (const { row, facts } of DIFFERENCES.filter((each) => each.scenario === name))
        for (const [pattern] of facts)
          assert.ok(
            keys.some((key) => pattern.test(key)),
            `not observed: ${row}`,
          );
    });
});

describe("the manual's table of differences from Compose", () => {
  it("has the rows of the parity test, each with a reason", () => {
    const page = readFileSync(join(root, "docs/migrate/docker-compose.md"), "utf8");
    const table = page.split("| Docker Compose | Creel | Why |\n|---|---|---|\n")[1]?.split("\n\n")[0] ?? "";
    const rows = table.split("\n").map((line) => /^\| (.+) \| .+ \| .+ \|$/.exec(line)?.[1]);
    assert.deepEqual(
      rows,
      DIFFERENCES.map(({ row }) => row),
    );
  });
});
