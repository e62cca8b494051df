import assert from "node:assert/strict";
import { root } from "../../tools/src/root.ts";
import { docker } from "../src/clients/cli.ts";
import { loadTestImages } from "../src/images/images.ts";
import { useLab } from "../src/lab/fixture.ts";
import { eventually } from "../src/wait.ts";
import { install, RELEASES, useRelease } from "./releases.ts";

type UsageHistory = { Values: Record<"CPU" | "Memory", (number | null)[]>; Missing: object[] };

describe("the history of metrics beside 0.6.0", function () {
  const previous = useRelease(RELEASES["0.6.0"]);
  this.timeout(900_000);
  const fixture = useLab({ nodes: 3, managers: 1, installation: previous });

  it("has the last hours of every node, and names the nodes that lack the week", async () => {
    const { lab } = fixture;
    const history = (query: string) => lab.rest("node1").get<UsageHistory>(`/creel/stats/history?${query}`);
    const allNodesReport = () =>
      eventually("every node has a history", async () => {
        for (const node of ["node1", "node2", "node3"]) {
          const { Values, Missing } = await history(`service=web&node=${node}`);
          assert.deepEqual([Missing, Number(Values.Memory.at(-1)) > 0], [[], true], node);
        }
      });
    await loadTestImages(lab);
    await docker(lab).ok("service", "create", "-q", "--name", "web", "--mode", "global", "whoami");
    await install(lab, "node2", root, "creeld", "engine");
    await allNodesReport();
    await install(lab, "node1", root, "creeld", "engine");
    await allNodesReport();
    assert.deepEqual((await history("minutes=360")).Missing, []);
    const week = await history("minutes=10080");
    assert.equal(week.Values.CPU.length, 1008);
    assert.deepEqual(week.Missing, [{ Node: "node3", Reason: "its release keeps only 6 hours" }]);
  });
});
