// Simulates a reader who follows the tutorial or the README in one terminal.

import assert from "node:assert/strict";
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { buildImage } from "../../../tools/src/image.ts";
import { root } from "../../../tools/src/root.ts";
import { redisFiles } from "../apps/storefront.ts";
import { distinct } from "../database/programs.ts";
import { busyboxFiles } from "../images/images.ts";
import { pythonFiles } from "../images/python.ts";
import { eventually } from "../wait.ts";

/**
 * The tutorial's two variants. A block marked `sh lab` or `sh server` belongs to only one; `sh fails` exits with
 * code 1.
 */
export type Way = "lab" | "server";

/** Something that the reader types. */
export interface Step {
  /** FILE:LINE */
  place: string;
  commands: string;
  status: number;
  /** The expected output: the lines of a `text` block right after it. `…` matches anything. */
  shown: string[];
}

const BLOCK =
  /(?:Save this as `(?<file>\S+)`:\n\n)?^```(?<kind>\w+) ?(?<mark>\w*)\n(?<body>.*?)^```\n(?:\n```text\n(?<shown>.*?)^```\n)?/gms;
/** Commands that are retried: they are read-only, and the page says that their output takes some seconds to appear. */
const LOOKS = /^(creel route ls|cat )/;

/** The steps of one variant of the tutorial. */
export function stepsOf(way: Way, path = "docs/getting-started/tutorial.md"): Step[] {
  const page = readFileSync(join(root, path), "utf8");
  return [...page.matchAll(BLOCK)].flatMap(({ groups = {}, index }) => {
    const { file, kind, mark = "", body = "", shown = "" } = groups;
    const place = `${path}:${page.slice(0, index).split("\n").length}`;
    assert.ok(file || kind === "sh", `${place}: nobody types or checks this block`);
    assert.match(mark, /^(|fails|lab|server)$/);
    if (!["", "fails", way].includes(mark)) return [];
    const commands = file ? `cat > ${file} <<'END'\n${body}END\n` : body;
    return { place, commands, status: mark === "fails" ? 1 : 0, shown: shown.split("\n").filter(Boolean) };
  });
}

/** Stand-ins for the tutorial's images, made of this machine's Python and Redis. */
export function tutorialImages(): Promise<Buffer[]> {
  return Promise.all([
    buildImage({ tag: "python:3-slim", files: distinct([...busyboxFiles(), ...pythonFiles()]) }),
    buildImage({
      tag: "redis:7",
      files: [...busyboxFiles(), ...redisFiles(), { path: "data/" }],
      workingDir: "/data",
      // the official image is compiled with this default
      entrypoint: ["sh", "-c", 'exec "$@" --protected-mode no', "entrypoint"],
    }),
  ]);
}

function patternOf(shown: string): RegExp {
  const parts = shown.split("…").map((part) => RegExp.escape(part.trim()).replace(/(\\x20)+/g, " +"));
  return new RegExp(`^ *${parts.join(".*")}`, "m");
}

/** One bash, which keeps its folder, variables and functions from step to step. */
export class Reader {
  readonly #home: string;
  readonly #bash: ChildProcessWithoutNullStreams;
  readonly #statuses: AsyncIterator<string>;
  /** Maps texts on the page to what the reader types instead. */
  readonly replacements = new Map<string, string>();

  /** The shell has `variables`, such as its PATH, and none of this process's. */
  constructor(home: string, variables: NodeJS.ProcessEnv) {
    this.#home = home;
    const env = {
      ...variables,
      HOME: home,
      CREEL_PROBATION: "1s",
      CREEL_TEST_RUN: process.env.CREEL_TEST_RUN,
    };
    this.#bash = spawn("bash", ["--norc"], { cwd: home, env, detached: true });
    this.#statuses = createInterface(this.#bash.stdout)[Symbol.asyncIterator]();
    // so that no command reaches a daemon of this machine before the page has chosen a cluster
    const context = `"${root}/bin/creel" context`;
    const nowhere = `${context} create none --docker host=unix://${home}/.none && ${context} use none`;
    this.#bash.stdin.write(`set -o pipefail; { ${nowhere}; } > /dev/null || exit\n`);
  }

  /** Types a step, and compares its status and output with the page. */
  async follow({ place, commands, status, shown }: Step): Promise<void> {
    const attempt = async (): Promise<void> => {
      const { code, output } = await this.type(commands);
      const report = `${place}:\n${commands}${output}`;
      if (process.env.CREEL_TEST_VERBOSE) console.log(report);
      assert.equal(code, status, report);
      for (const each of shown) assert.match(output, patternOf(this.#own(each)), `${report}\nlacks: ${each}`);
    };
    await (LOOKS.test(commands) ? eventually("the answer", attempt, 120_000, 500) : attempt());
  }

  /** Runs commands in the shell, stopping at the first that fails. */
  async type(commands: string): Promise<{ code: number; output: string }> {
    const [script, output] = [join(this.#home, ".typed"), join(this.#home, ".output")];
    writeFileSync(script, `trap 'code=$?; trap - ERR; return' ERR\n${this.#own(commands)}\ntrap - ERR\n`);
    this.#bash.stdin.write(`code=0; . ${script} < /dev/null > ${output} 2>&1; echo $code\n`);
    const { value } = await this.#statuses.next();
    return { code: Number(value), output: readFileSync(output, "utf8") };
  }

  /** Kills the shell and its process group. */
  close(): void {
    if (this.#bash.pid) process.kill(-this.#bash.pid, "SIGKILL");
  }

  #own(text: string): string {
    return [...this.replacements].reduce((result, [from, to]) => result.replaceAll(from, () => to), text);
  }
}

/** The commands that `npm start` suggests for a second terminal, without those that run until they are interrupted. */
export function suggestedCommands(output: string): string {
  const [, block = ""] = /second terminal.*\n((?: {2}.*\n)+)/.exec(output) ?? assert.fail(output);
  return block.replace(/.* (top|dashboard)\b.*\n/g, "");
}
