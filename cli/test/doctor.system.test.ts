import assert from "node:assert/strict";
import { checkPrograms } from "../src/commands/doctor/programs.ts";

describe("the programs for volumes", () => {
  it("restic is missed if it is not installed", () => {
    assert.equal(checkPrograms()[0]!.status, "ok");
    const [{ status, means } = { status: "", means: "" }] = checkPrograms("/nowhere");
    assert.equal(status, "poor");
    assert.match(means, /install the package restic/);
  });
});
