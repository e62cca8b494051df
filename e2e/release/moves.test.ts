import { root } from "../../tools/src/root.ts";
import { type Move, startCargo } from "../src/apps/moving-volume.ts";
import { useLab } from "../src/lab/fixture.ts";
import { install, PREVIOUS_RELEASE, useRelease } from "./releases.ts";

describe("a volume moves from a node of the previous release to a newer one, to another, and back", function () {
  const previous = useRelease(PREVIOUS_RELEASE);
  this.timeout(900_000);
  const fixture = useLab({ nodes: 4, managers: 1, installation: previous });
  let move: Move;

  before(async () => {
    move = await startCargo(fixture.lab, "node4");
    for (const node of ["node2", "node3"]) await install(fixture.lab, node, root, "creeld");
  });

  for (const [leader, installation] of Object.entries({
    "of the previous release": previous,
    "that is newer": root,
  }))
    it(`under a leader ${leader}`, async () => {
      await install(fixture.lab, "node1", installation, "creeld");
      for (const node of ["node2", "node3", "node4"]) await move(node);
    });
});
