import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";

/**
 * Retains a tenth of many objects and buffers, to fragment the heaps of V8 and malloc. Its clock runs twenty times faster, and
 * its machine is overloaded for the first three polls.
 */
const PROGRAM = `
  const { releaseUnusedMemory } = await import(${JSON.stringify(import.meta.resolve("../src/lifecycle/memory.ts"))});
  const kept = Array.from({ length: 50_000 }, (_, i) => ({ i, bytes: Buffer.allocUnsafeSlow(2_000).fill(1) })).filter((_, i) => i % 10 === 0);
  const clock = { after: (ms, fn) => { const timer = setTimeout(fn, ms / 20); return { cancel: () => clearTimeout(timer) }; } };
  let looks = 0;
  const debug = (fields) => { console.log(JSON.stringify({ ...fields, looks, kept: kept.length })); process.exit(); };
  await releaseUnusedMemory(clock, { debug }, new AbortController().signal, () => (++looks > 3 ? 0 : 10));
`;

describe("an idle creeld", () => {
  it("releases unused memory once the machine's load allows it", async () => {
    const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", PROGRAM]);
    const { before, after, looks } = JSON.parse(stdout);
    assert.equal(looks, 4);
    assert.ok(before - after > 40e6, stdout);
  });
});

/** Fragments its heaps only after its start, on a machine that stays overloaded. */
const BUSY_PROGRAM = `
  const { releaseUnusedMemory } = await import(${JSON.stringify(import.meta.resolve("../src/lifecycle/memory.ts"))});
  const clock = { after: (ms, fn) => { const timer = setTimeout(fn, Math.min(ms, 500)); return { cancel: () => clearTimeout(timer) }; } };
  const debug = (fields) => { console.log(JSON.stringify({ ...fields, kept: kept.length })); process.exit(); };
  releaseUnusedMemory(clock, { debug }, new AbortController().signal, () => 10);
  const kept = Array.from({ length: 2_000 }, () => Buffer.allocUnsafeSlow(50_000).fill(1)).filter((_, i) => i % 10 === 0);
`;

describe("a creeld that is never idle", () => {
  it("does not stay at its peak", async () => {
    const args = ["--no-concurrent-array-buffer-sweeping", "--input-type=module", "-e", BUSY_PROGRAM];
    const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 100_000 });
    const { before, after } = JSON.parse(stdout);
    assert.ok(before - after > 40e6, stdout);
  });
});
