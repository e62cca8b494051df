import assert from "node:assert/strict";
import { parseEnvFile } from "../../src/compose/env-file.ts";
import { Problems } from "../../src/compose/problems.ts";

function parse(text: string): Record<string, string | null> {
  const problems = new Problems();
  const found = parseEnvFile("t.env", text, (name) => (name === "HOST" ? "h" : undefined), problems);
  problems.throwIfAny();
  return Object.fromEntries(found);
}

describe("env files", () => {
  // The values are those of docker compose 2.26.
  const cases: [string, Record<string, string | null>][] = [
    ['A="one\ntwo # x\nthree" # c\nB=2', { A: "one\ntwo # x\nthree", B: "2" }],
    ["A='one\r\ntwo'\r\nB=2", { A: "one\ntwo", B: "2" }],
    ["A='it\\'s'\nB='a\\nb\\\\c'", { A: "it's", B: "a\\nb\\\\c" }],
    ["A=pa$$word\nB=x$\nC=cost 5$ or $5 $% x", { A: "pa$word", B: "x$", C: "cost 5$ or $5 $% x" }],
    ["B=$HOST-${HOST}-${NONE:-d}\nC=$B$", { B: "h-h-d", C: "h-h-d$" }],
    ['A="5$ \\$HOST \\\\ \\" \\n|\\t|\\q $HOST"', { A: '5$ $HOST \\ " \n|\t|\\q h' }],
    ["A='$HOST ${X'", { A: "$HOST ${X" }],
    ["A=x#y\nB=x #y\nC= x  y  \nD=\nE= # c", { A: "x#y", B: "x", C: "x  y", D: "", E: "" }],
    ["A=#k9Zt\nB=#x #y\nC=#", { A: "#k9Zt", B: "#x", C: "#" }],
    ["A: yaml\nexport B=1\nHOST\n  C = 2\n\n#d=1", { A: "yaml", B: "1", HOST: null, C: "2" }],
    ['A=a\\nb "q"', { A: 'a\\nb "q"' }],
    ["A=1\nA=$A-2", { A: "1-2" }],
    ['A="\\141 \\0101 \\a"', { A: "\\141 A \x07" }],
  ];
  for (const [text, expected] of cases)
    it(JSON.stringify(text), () => assert.deepEqual(parse(text), expected));

  it("warns if a value references an unset variable", () => {
    const problems = new Problems();
    const found = parseEnvFile("t.env", "A='pa$word9'\nB=pa$word9\nC=${NONE:-}", () => undefined, problems);
    assert.deepEqual([...found.values()], ["pa$word9", "pa", ""]);
    assert.equal(problems.warnings.size, 1);
    assert.match(
      [...problems.warnings].join(),
      /^t\.env:2: B: The "word9" variable is not set.*single quotes/,
    );
  });

  it("reports the line of an error", () => {
    assert.throws(() => parse('A="1\n2"\nB="unclosed\nC=1'), /t\.env:3:1: B: a " is not closed/);
    assert.throws(() => parse("A=1\nA B=1"), /t\.env:2:1: "A B=1" is not NAME=value/);
    assert.throws(() => parse("A=${bad"), /invalid value: a } is missing/);
  });
});
