// Random directory trees, and the comparison of trees. Virtual machines use this file too, without the rest of e2e/src.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";

export const SEED: number = Number(process.env.CREEL_TEST_SEED ?? 1);
const COUNT = process.env.CREEL_TEST_LONG ? 400 : 80;

/** `time` is in whole seconds, and `link` is the first name of the same inode. */
export type Property =
  | "type"
  | "content"
  | "mode"
  | "owner"
  | "time"
  | "link"
  | "sparse"
  | "xattrs"
  | "acls"
  | "capabilities";

/** Files by their paths. */
export type Tree = Record<string, Record<Property, string | number | boolean>>;

/** Runs a program that must succeed, and returns its output. */
export function run(program: string, ...args: string[]): string {
  const env = { ...process.env, LC_ALL: "C.UTF-8" };
  return execFileSync(program, args, { encoding: "utf8", maxBuffer: 1 << 28, stdio: "pipe", env });
}

const script = (...args: (string | number)[]): string =>
  run("/usr/bin/python3", join(import.meta.dirname, "trees.py"), ...args.map(String));

export const readTree = (dir: string): Tree => JSON.parse(script("describe", dir));

/** Files of all types, with names and metadata around the limits of the tar formats. */
export function createRandomTree(dir: string): void {
  mkdirSync(dir, { recursive: true });
  script("create", dir, SEED, COUNT);
}

/** Like {@link createRandomTree}, with only regular files, directories and UTF-8 names. */
export function createTextTree(dir: string): void {
  mkdirSync(dir, { recursive: true });
  script("create-text", dir, SEED, COUNT);
}

/** Deletes some files, and changes the types and metadata of others. */
export function changeTree(dir: string, round: number): void {
  script("change", dir, SEED + round, COUNT / 2);
}

/** Makes GNU tar keep all metadata. ACLs and capabilities are xattrs. */
export const ALL_METADATA: string[] = ["--numeric-owner", "--xattrs", "--xattrs-include=*"];

export function unpackWithGnuTar(archive: string, dir: string): void {
  mkdirSync(dir, { recursive: true });
  run("tar", "-xpf", archive, "-C", dir, "--warning=none", "--delay-directory-restore", ...ALL_METADATA);
}

/** Fails with a few examples of each kind of difference. */
export function assertSameTree(actual: Tree, expected: Tree, ignored: Property[] = []): void {
  assert.notDeepEqual(expected, {});
  const differences = Object.keys({ ...actual, ...expected }).flatMap((path): string[][] => {
    const [found, wanted] = [actual[path], expected[path]];
    if (!found || !wanted) return [[found ? "unexpected" : "missing", path]];
    return (
      (Object.keys(wanted) as Property[])
        // additional holes do no harm
        .filter(
          (key) =>
            !ignored.includes(key) && found[key] !== wanted[key] && (key !== "sparse" || wanted.sparse),
        )
        .map((key) => [key, `"${found[key]}" instead of "${wanted[key]}": ${wanted.type} ${path}`])
    );
  });
  const report = [...Map.groupBy(differences, ([kind]) => kind)].flatMap(([kind, all]) =>
    all.slice(0, 3).map(([, text]) => `${kind} (${all.length}): ${text}`),
  );
  assert.ok(report.length === 0, `the trees differ (CREEL_TEST_SEED=${SEED}):\n${report.join("\n")}`);
}
