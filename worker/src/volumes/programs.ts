// Runs external programs, such as rsync, restic and find, for volume operations.

import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { hostname } from "node:os";
import { basename, isAbsolute } from "node:path";
import { CreelError } from "@creel/shared";
import { BACKGROUND_RESOURCES } from "@creel/shared/background";
import { findProgram } from "@creel/shared/local-files";
import { permanentError, type StepContext } from "./environment.ts";
import { oomKillCount, outOfMemory } from "./out-of-memory.ts";

const MAX_OUTPUT = 32 << 20;
const MAX_ERRORS = 16 << 10;
/** Time between SIGINT and SIGKILL. */
const GRACE_MS = 3_000;
/** Otherwise a program would inherit creeld's protection from the OOM killer. A relay keeps it: it is small, and commits may wait for it. */
const KILLED_FIRST = ["choom", "-n", String(BACKGROUND_RESOURCES.oomScoreAdj), "--"];
const LOW_PRIORITY = ["nice", "-n", "10", "ionice", "-c", "2", "-n", "7"];
const PATH = process.env.PATH ?? "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

let launcher: string[] = [];

/** Sets what precedes each command, so that it runs without creeld's CPU priority. A relay keeps that too. */
export function setProgramLauncher(command: string[]): void {
  launcher = command;
}

export interface ProgramOptions {
  cwd?: string;
  /** The program gets none of creeld's variables but PATH. */
  env?: Record<string, string>;
  lowPriority?: boolean;
  /** Passed to the program as file descriptor 4. */
  descriptor?: number;
  /** Connects the program's stdin and stdout directly to these streams, bypassing creeld. */
  joinedTo?: Pick<ChildProcessWithoutNullStreams, "stdin" | "stdout">;
  /** Gets the standard output, which is not collected then. */
  onOutput?(text: string): void;
  onErrors?(text: string): void;
  /** Called at the start. The program has a socket as its descriptor 3. */
  onStart?(child: ChildProcessWithoutNullStreams): void;
}

export interface ProgramResult {
  code: number;
  /** Undefined if it was too long. */
  output: Buffer | undefined;
  /** The tail of the standard error. */
  errors: string;
}

export function isInstalled(program: string): boolean {
  return findProgram(program, PATH) !== undefined;
}

/** The path of the program; throws unless this node has it. */
export function requireProgram(program: string, packageName = program): string {
  const path = findProgram(program, PATH);
  if (!path)
    throw permanentError(`${program} is not installed on ${hostname()}: install the package ${packageName}`);
  return path;
}

/** Starts a program that is killed when creeld exits, so that it cannot write concurrently with the next creeld. */
export function startProgram(
  command: string[],
  options: ProgramOptions = {},
): ChildProcessWithoutNullStreams {
  requireProgram("setpriv", "util-linux");
  const [program = ""] = command;
  if (!isAbsolute(program)) requireProgram(program);
  const { descriptor, joinedTo } = options;
  const child = spawn(
    "setpriv",
    [
      "--pdeathsig",
      "KILL",
      ...(joinedTo ? [] : [...launcher, ...KILLED_FIRST]),
      ...(options.lowPriority ? LOW_PRIORITY : []),
      ...command,
    ],
    {
      cwd: options.cwd ?? "/",
      env: { PATH, LC_ALL: "C", ...options.env },
      stdio: [joinedTo?.stdout ?? "pipe", joinedTo?.stdin ?? "pipe", "pipe", "pipe", descriptor ?? "ignore"],
      // without a controlling terminal, ssh cannot prompt
      detached: true,
    },
  );
  // Out of file descriptors, Node creates no pipes and emits the error later, when there would be no listener.
  if (!child.stdio) {
    child.on("error", () => {});
    throw new CreelError("internal", {
      message: `${program} cannot start on ${hostname()}: too many files are open`,
    });
  }
  for (const pipe of [joinedTo?.stdin, joinedTo?.stdout]) pipe?.destroy();
  return child as ChildProcessWithoutNullStreams;
}

/** Runs a program until it exits. If the context's signal aborts, kills the program and throws the signal's reason. */
export async function runProgram(
  { signal, clock }: Pick<StepContext, "signal" | "clock">,
  command: string[],
  options: ProgramOptions = {},
): Promise<ProgramResult> {
  signal.throwIfAborted();
  const oomKillsBefore = oomKillCount();
  const child = startProgram(command, options);
  const chunks: Buffer[] = [];
  let size = 0;
  let errors = "";
  child.stdin.on("error", () => {}).end();
  child.stdout.on("data", (chunk: Buffer) => {
    if (options.onOutput) return options.onOutput(chunk.toString());
    size += chunk.length;
    if (size <= MAX_OUTPUT) chunks.push(chunk);
  });
  child.stderr.on("data", (chunk: Buffer) => {
    errors = (errors + chunk).slice(-MAX_ERRORS);
    options.onErrors?.(chunk.toString());
  });
  const send = (name: NodeJS.Signals) => {
    try {
      process.kill(-child.pid!, name);
    } catch {
      // it has already exited
    }
  };
  let killer: { cancel(): void } | undefined;
  const interrupt = () => {
    send("SIGINT");
    killer = clock.after(GRACE_MS, () => send("SIGKILL"));
  };
  signal.addEventListener("abort", interrupt);
  try {
    const code = await new Promise<number>((resolve, reject) => {
      child.once("error", reject);
      child.once("exit", () => {
        // its own children would keep the pipes open
        send("SIGKILL");
        child.stdio[3]?.destroy();
      });
      child.once("close", (status) => resolve(status ?? 128));
      if (child.pid !== undefined) options.onStart?.(child);
    });
    signal.throwIfAborted();
    if (child.signalCode === "SIGKILL" && oomKillCount() > oomKillsBefore)
      throw outOfMemory(basename(command[0] ?? ""));
    return { code, output: size <= MAX_OUTPUT ? Buffer.concat(chunks) : undefined, errors };
  } finally {
    signal.removeEventListener("abort", interrupt);
    killer?.cancel();
  }
}

/** Runs a program that has to succeed; returns its output. */
export async function outputOf(
  context: Pick<StepContext, "signal" | "clock">,
  command: string[],
  cwd?: string,
): Promise<string> {
  const { code, output, errors } = await runProgram(context, command, cwd ? { cwd } : {});
  if (code !== 0)
    throw permanentError(`${command[0]} failed on ${hostname()}: ${lastLines(errors) || `exit ${code}`}`);
  return output?.toString() ?? "";
}

/** The end of a program's output, in one line. */
export function lastLines(text: string, count = 3): string {
  const lines = text.split("\n").map((line) => line.trim());
  return [...new Set(lines.filter((line) => line !== ""))].slice(-count).join("; ").slice(-600);
}

/** Whether find has seen all entries but those that vanished meanwhile. */
export function isScanComplete({ code, errors }: ProgramResult): boolean {
  return code === 0 || (errors !== "" && errors.replace(/^.*No such file or directory\n/gm, "") === "");
}

/** The `find` arguments that match entries whose ctime is after this time. */
export function changedAfter(time: number): string[] {
  return ["-newerct", `@${(time / 1000).toFixed(3)}`];
}

/** Times of files lag behind the clock, on some file systems by up to this much. */
export const FILE_TIME_LAG_MS = 1_000;

/**
 * Syncs the path's file system. This also makes the next write to a memory-mapped file update its timestamps, which further
 * writes to an already dirty page do not.
 */
export async function flush(context: Pick<StepContext, "signal" | "clock">, path: string): Promise<void> {
  await outputOf(context, ["sync", "-f", path]);
}

/** Splits NUL-terminated output. Latin-1 preserves file names that are not valid UTF-8. */
export function splitAtNul(output: Buffer): string[] {
  return output.toString("latin1").split("\0").slice(0, -1);
}
