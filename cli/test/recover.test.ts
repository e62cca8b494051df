import assert from "node:assert/strict";
import { chooseState } from "../src/commands/cluster/recover.ts";

const state = (id: string, day: number, ...tags: string[]) => ({
  id,
  time: `2027-01-0${day}T03:00:00Z`,
  tags: [...tags, "cluster=a"],
});

describe("the state that a recovery restores", () => {
  it("is the latest, even after an earlier recovery", () => {
    const all = [state("01", 1), state("02", 2), state("03", 3, "writer=x")];
    assert.equal(chooseState(all, undefined, undefined).id, "03");
    assert.equal(chooseState(all, "02", "a").id, "02");
    assert.throws(() => chooseState(all, undefined, "b"), /no backup of the state of cluster b/);
  });

  it("must be chosen by the user if two clusters wrote concurrently", () => {
    const twins = [state("01", 1), state("02", 2, "writer=x"), state("03", 3), state("04", 4, "writer=x")];
    assert.throws(
      () => chooseState(twins, undefined, "a"),
      /--snapshot:\n.*backup 03.*\n.*backup 04.*after a recovery/,
    );
    const strangers = [state("01", 1, "cluster=b"), state("02", 2)];
    assert.throws(() => chooseState(strangers, undefined, undefined), /several clusters/);
    assert.equal(chooseState(strangers, undefined, "b").id, "01");
  });
});
