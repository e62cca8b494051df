import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { unpackPackages } from "../../../tools/src/debian-packages.ts";

/** The cache for what tests download and compile. */
export const CACHE = "/var/cache/creel-test";
/** Go 1.21 is the first release that downloads a newer toolchain if a module requires one. */
const DOWNLOADS_OTHERS = 21;

/** Runs `go` with arguments in a module's folder, and returns its output. */
export type Go = (args: string[], more?: Record<string, string>) => string;

/** Compiles programs into a folder. */
export type Build = (go: Go, folder: string) => void;

/**
 * Calls `build` to compile programs of the Go module in `source`, and returns their folder, which is cached by the
 * content of go.sum. With `part`, `build` compiles only some programs, and a complete build is reused if there is
 * one.
 */
export function compiled(name: string, source: string, build: Build, part?: string): string {
  const digest = createHash("sha256")
    .update(readFileSync(join(source, "go.sum")))
    .digest("hex")
    .slice(0, 12);
  const complete = join(CACHE, `${name}-${digest}`);
  if (existsSync(complete)) return complete;
  const folder = part === undefined ? complete : `${complete}-${part}`;
  if (existsSync(folder)) return folder;
  const program = findGo(source);
  const go: Go = (args, more = {}) => {
    // Stages run side by side. With the lock, the second one finds the packages in Go's cache.
    const { status, stdout, stderr, error } = spawnSync("flock", [join(CACHE, "go.lock"), program, ...args], {
      cwd: source,
      env: { ...process.env, GOFLAGS: "-mod=readonly", ...more },
      encoding: "utf8",
      timeout: 3_600_000,
    });
    if (status !== 0) throw new Error(`go ${args.join(" ")}: ${stderr || error?.message}`);
    return stdout.trim();
  };
  const unfinished = `${folder}.${process.pid}`;
  mkdirSync(unfinished, { recursive: true });
  build(go, unfinished);
  // another run may have finished first: its result is used
  if (existsSync(folder)) rmSync(unfinished, { recursive: true });
  else renameSync(unfinished, folder);
  return folder;
}

/** Builds a small static server without optimization, which is faster. All such programs share one build of Go's library. */
export function buildQuickly(go: Go, output: string, main: string): void {
  go(["build", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-s", "-o", output, main], {
    CGO_ENABLED: "0",
    GOGC: "400",
  });
}

/** The machine's Go, or if that is too old for a module, a newer one from Debian, unpacked into the cache. */
function findGo(source: string): string {
  const asked = Number(/^go 1\.(\d+)/m.exec(readFileSync(join(source, "go.mod"), "utf8"))?.[1]);
  const minimum = Math.min(asked, DOWNLOADS_OTHERS);
  for (const program of ["go", "/usr/local/go/bin/go"]) {
    const { stdout } = spawnSync(program, ["version"], { encoding: "utf8" });
    if (Number(/ go1\.(\d+)/.exec(stdout ?? "")?.[1]) >= minimum) return program;
  }
  const folder = join(CACHE, "debian-trixie-go");
  unpackPackages(folder, "trixie", ["golang-1.24-go", "golang-1.24-src"]);
  return join(folder, "usr/lib/go-1.24/bin/go");
}

/** One result of `go test -v`. */
export interface GoTest {
  /** The full name, including its parent tests, separated by slashes. */
  name: string;
  result: "PASS" | "FAIL" | "SKIP";
  output: string;
}

/** Reads the output of `go test -v`. */
export function goTests(log: string): GoTest[] {
  const output = new Map<string, string[]>();
  const tests: Omit<GoTest, "output">[] = [];
  let current: string[] = [];
  for (const line of log.split("\n")) {
    const started = /^=== (?:RUN|CONT|NAME|PAUSE) +(\S+)/.exec(line)?.[1];
    const ended = /^ *--- (PASS|FAIL|SKIP): (\S+)/.exec(line);
    if (started !== undefined) {
      current = output.get(started) ?? [];
      output.set(started, current);
    } else if (ended) tests.push({ name: ended[2]!, result: ended[1] as GoTest["result"] });
    else current.push(line);
  }
  if (!/^(PASS|FAIL)$/m.test(log))
    throw new Error(`the tests did not run to their end:\n${log.slice(-4000)}`);
  return tests.map((test) => ({ ...test, output: output.get(test.name)?.join("\n") ?? "" }));
}

/**
 * Compares a run with the known failures, which map to their causes. Throws if another test fails, or a known
 * failure passes.
 */
export function assertOnlyKnown(tests: GoTest[], known: Record<string, string>): void {
  const of = (result: GoTest["result"]) => tests.filter((test) => test.result === result);
  console.log(`      ${of("PASS").length} passed, ${of("FAIL").length} failed, ${of("SKIP").length} skipped`);
  const failed = of("FAIL").filter(({ name }) => known[name] === undefined);
  const passed = of("PASS").filter(({ name }) => known[name] !== undefined);
  const report = [
    ...failed.map(({ name, output }) => `${name} failed:\n${output}\n`),
    ...passed.map(({ name }) => `${name} passes: remove it from the list of known failures`),
  ];
  if (report.length > 0) throw new Error(report.join("\n"));
}
