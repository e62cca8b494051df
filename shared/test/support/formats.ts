// Compares a parser with the Go library that defines its format (reference/main.go), on seeded random input.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { type Random, seededRandom } from "../../src/util/random.ts";

const INPUTS = 2_000;
const VARIABLES = new Map(Object.entries({ SET: "a.b a.c", EMPTY: "" }));

/** Looks up the same variables that the reference program defines. */
export const lookup = (name: string): string | undefined => VARIABLES.get(name);

/** A text, or a generator of texts. */
export type Grammar = string | ((random: Random) => string);

const generate = (grammar: Grammar, random: Random): string =>
  typeof grammar === "string" ? grammar : grammar(random);

export const oneOf =
  (...choices: Grammar[]): Grammar =>
  (random) =>
    generate(choices[Math.floor(random.next() * choices.length)] ?? "", random);

export const sequence =
  (...parts: Grammar[]): Grammar =>
  (random) =>
    parts.map((part) => generate(part, random)).join("");

/** Between one and `most` of the choices. */
export const some =
  (most: number, ...choices: Grammar[]): Grammar =>
  (random) =>
    Array.from({ length: 1 + Math.floor(random.next() * most) }, () =>
      generate(oneOf(...choices), random),
    ).join("");

/** Up to `count` different texts, shortest first. */
export function randomInputs(grammar: Grammar, count: number): string[] {
  const random = seededRandom(Number(process.env.CREEL_TEST_SEED));
  const inputs = new Set(Array.from({ length: count }, () => generate(grammar, random)));
  return [...inputs].sort((a, b) => a.length - b.length);
}

/** Compares `parse` with a format of the Go program. `skip` matches intended differences. */
export function compareWithReference(
  format: string,
  grammar: Grammar,
  parse: (text: string) => unknown,
  skip?: RegExp,
): void {
  const inputs = randomInputs(grammar, INPUTS).filter((input) => !skip?.test(input));
  const cwd = join(import.meta.dirname, "reference");
  const options = { cwd, input: JSON.stringify(inputs), stdio: "pipe", maxBuffer: 1 << 26 } as const;
  const expected: unknown[] = JSON.parse(execFileSync("go", ["run", ".", format], options).toString());
  assertSameResults(inputs, expected, parse);
}

/** Whatever the reference accepts must give the same result. Creel may also accept the inputs whose result is null. */
export function assertSameResults(
  inputs: string[],
  expected: unknown[],
  parse: (text: string) => unknown,
): void {
  assert.ok(expected.filter((each) => each !== null).length > 100, "the reference accepts too few inputs");
  const differences = inputs.flatMap((input, i) => {
    if (expected[i] === null) return [];
    let actual: unknown;
    try {
      actual = parse(input);
    } catch (error) {
      actual = String(error);
    }
    return isDeepStrictEqual(actual, expected[i])
      ? []
      : JSON.stringify({ input, actual, expected: expected[i] });
  });
  assert.ok(
    differences.length === 0,
    `${differences.length} differences (CREEL_TEST_SEED=${process.env.CREEL_TEST_SEED}):\n${differences.slice(0, 14).join("\n")}`,
  );
}
