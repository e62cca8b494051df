import assert from "node:assert/strict";
import { loadStack } from "../../src/compose/load.ts";

function load(text: string, ...stored: string[]) {
  const read = () => Buffer.from(text);
  return loadStack(
    ["c.yaml"],
    { read, env: {}, folder: "/p" },
    { envFiles: [], clusterValues: new Set(stored) },
  );
}

describe("stored variables", () => {
  it("are unused only if no service of any profile, secret or config refers to them", () => {
    const text = `services:
  web: {image: a, environment: {A: $A, B: null, FLAG: "\${C:+on}"}, secrets: [used]}
  tool: {image: a, profiles: [tools], command: $D, environment: [E], secrets: [later]}
secrets: {used: {environment: F}, later: {environment: G}}`;
    assert.deepEqual(load(text, ..."ABCDEFG", "TYPO").unusedValues, ["TYPO"]);
  });

  it("are passed with x-creel-stored-env, except the listed ones", () => {
    const withKey = (value: string) =>
      load(`services: {web: {image: a, x-creel-stored-env: ${value}}}`, "A", "B");
    assert.deepEqual(withKey("true").unusedValues, []);
    assert.deepEqual(withKey("false").unusedValues, ["A", "B"]);
    const { model, unusedValues } = withKey("{except: [B]}");
    assert.deepEqual([Object.keys(model.services.web?.environment ?? {}), unusedValues], [["A"], ["B"]]);
    for (const wrong of ["[A]", "{exept: [B]}", "{except: B}"])
      assert.throws(() => withKey(wrong), /must be true/);
  });
});
