import assert from "node:assert/strict";
import { eventually, requireStatus, until } from "../src/wait.ts";

describe("waiting in tests", () => {
  it("until fails at the first failed assertion, even if the next attempt would pass", async () => {
    let attempts = 0;
    const condition = async () => assert.equal(++attempts, 2) ?? true;
    await assert.rejects(until("two", condition), { code: "ERR_ASSERTION", actual: 1 });
  });

  it("until tries again after a failed command, and names it at the deadline", async () => {
    let attempts = 0;
    assert.equal(await until("three", async () => requireStatus(++attempts, 3, "") ?? attempts), 3);
    const refused = async () => requireStatus(1, 0, "refused");
    await assert.rejects(until("a login", refused, 1), /a login: not within .*refused/);
  });

  it("eventually waits for an assertion, and fails with it at the deadline", async () => {
    let attempts = 0;
    await eventually("two", async () => assert.equal(++attempts, 2));
    const wrong = async () => assert.equal(attempts, 5);
    await assert.rejects(eventually("five", wrong, 1), { code: "ERR_ASSERTION", actual: 2, expected: 5 });
  });
});
