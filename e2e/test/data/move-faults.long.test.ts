import assert from "node:assert/strict";
import { type Move, startCargo } from "../../src/apps/moving-volume.ts";
import { killNow, killProgram } from "../../src/faults/faults.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

/** At this rate the copy takes over four minutes. */
const SLOW = "tbf rate 1mbit burst 64kb latency 200ms";
const UNDER_WAY_BYTES = 300_000;

describe("a kill in the middle of a volume's copy", () => {
  const fixture = useLab({ nodes: 3, managers: 1 });
  let move: Move;
  let [home, away] = ["node2", "node3"];
  const shell = (node: string, line: string) => fixture.lab.exec(node, ["sh", "-c", line]);
  /** The pids of the node's live processes with these names. */
  const pidsOf = (node: string, names: string) =>
    shell(node, `pgrep -x -r R,S,D,T '${names}'`).stdout.match(/\d+/g)?.map(Number) ?? [];
  const sentBy = (node: string) =>
    Number(/Sent (\d+)/.exec(shell(node, "tc -s qdisc show dev eth0").stdout)?.[1]);

  before(async () => {
    move = await startCargo(fixture.lab, home);
  });

  for (const program of ["creeld", "relay"] as const)
    for (const side of ["source", "target"])
      it(`of the ${side}'s ${program} loses no byte, and leaves no process`, async () => {
        const victim = side === "source" ? home : away;
        assert.equal(shell(home, `tc qdisc add dev eth0 root ${SLOW}`).code, 0);
        await move(away, async () => {
          await until("the copy is under way", async () => sentBy(home) > UNDER_WAY_BYTES, 120_000);
          const relays = pidsOf(victim, "creel-relay");
          assert.equal(relays.length, 1);
          if (program === "relay") killNow(fixture.lab, victim, ...relays);
          else await killProgram(fixture.lab, victim, program);
          assert.equal(shell(home, "tc qdisc del dev eth0 root").code, 0);
        });
        for (const node of [home, away])
          await until(
            `nothing is left on ${node}`,
            async () => pidsOf(node, "creel-relay|rsync").length === 0,
          );
        [home, away] = [away, home];
      });
});
