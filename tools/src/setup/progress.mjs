// Runs tasks, several at a time, and shows on stderr how long each has taken.
import { spawn } from "node:child_process";
import { root, SetupError } from "./checkout.mjs";

/**
 * Runs a program, by default in the checkout, and returns the end of its output. Rejects unless its exit code is 0.
 * @typedef {(program: string, args: string[], options?: import("node:child_process").SpawnOptions) => Promise<string>} Exec
 */

/** @typedef {{ title: string, started: number, detail: string }} Task */

/** @type {Set<Task>} */
const tasks = new Set();
/** @type {Set<import("node:child_process").ChildProcess>} */
const children = new Set();
const CLEAR_LINE = "\r\x1b[K";
const PROGRESS_BAR = / {0,8}Building \[[ =>]*\] +(\d+)\/(\d+)[^\r\n]*\r/g;

/**
 * What to show of a running program's output: the numbers of cargo's progress bar, or else the last line.
 * @param {string} output
 */
export function progressOf(output) {
  const [, done, total] = [...output.matchAll(PROGRESS_BAR)].at(-1) ?? [];
  if (total) return `${done} of ${total} crates`;
  return (
    output
      .trimEnd()
      .split(/[\r\n]/)
      .at(-1)
      ?.trim()
      .slice(0, 60) ?? ""
  );
}

/** @param {Task} task */
const elapsed = (task) => `${Math.round((Date.now() - task.started) / 1000)} s`;
/** @param {Task} task */
const status = (task) => `· ${task.title} … ${elapsed(task)} ${task.detail}`;

function redraw() {
  const line = [...tasks].map(status).join("  ");
  process.stderr.write(CLEAR_LINE + line.slice(0, (process.stderr.columns || 100) - 1));
}

/** @type {(task: Task) => Exec} */
const execFor = (task) => (program, args, options) =>
  new Promise((resolve, reject) => {
    const child = spawn(program, args, { cwd: root, ...options, stdio: ["ignore", "pipe", "pipe"] });
    children.add(child);
    let output = "";
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding("utf8").on("data", (chunk) => {
        output = (output + chunk).slice(-20_000);
        task.detail = progressOf(output);
      });
    child.on("error", reject);
    child.on("close", (code, signal) => {
      children.delete(child);
      if (code === 0) resolve(output);
      else
        reject(
          new SetupError(
            `${program} ended with ${signal ?? `exit code ${code}`}`,
            output.replace(PROGRESS_BAR, ""),
          ),
        );
    });
  });

/**
 * Shows `title` while `work` runs, and a check mark if it succeeds.
 * @template T
 * @param {string} title
 * @param {(exec: Exec) => Promise<T>} work
 */
export async function withProgress(title, work) {
  const live = process.stderr.isTTY;
  const task = { title, started: Date.now(), detail: "" };
  tasks.add(task);
  if (!live) console.error(`· ${title} …`);
  const timer = live ? setInterval(redraw, 250) : setInterval(() => console.error(status(task)), 20_000);
  try {
    const result = await work(execFor(task));
    console.error(`${live ? CLEAR_LINE : ""}✓ ${title} (${elapsed(task)})`);
    return result;
  } catch (error) {
    if (live) process.stderr.write(CLEAR_LINE);
    const cause = error instanceof Error ? error.message : error;
    throw new SetupError(`${title} failed: ${cause}`, error instanceof SetupError ? error.output : "");
  } finally {
    clearInterval(timer);
    tasks.delete(task);
  }
}

/** Terminates the programs that are still running. */
export function stopPrograms() {
  for (const child of children) child.kill();
}
