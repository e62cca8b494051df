import { mkdirSync, mkdtempSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { CreelError, conflict, elapsed, sleep } from "@creel/shared";
import type { Repository } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { findProgram } from "@creel/shared/local-files";
import { removeTreeSync } from "@creel/shared/remove-tree";
import { resticMinor, resticProblem, shownRepository, sshOptions } from "@creel/shared/repository";
import { permanentError, type StepContext, withPeriodicCheck } from "./environment.ts";
import {
  lastLines,
  outputOf,
  type ProgramOptions,
  type ProgramResult,
  requireProgram,
  runProgram,
} from "./programs.ts";

/** restic retries an unreachable repository for many minutes, so it is killed after this long with almost no I/O or CPU use. */
const STALL_MS = 45_000;
const MIN_BYTES = 64 << 10;
const MIN_BUSY_MS = 5_000;
const POLL_MS = 3_000;
/** How long to wait for a lock held by a WAL upload. */
const LOCK_WAIT_MS = 120_000;
/** restic's errors for missing or corrupt data in the repository. */
const DAMAGE =
  /ciphertext verification|invalid data returned|does not match|not found in (the )?(repository|index)|unknown blob|<data\/\w+>.*(no such file|does not exist|EOF|too short)/i;
/** restic leaves such a snapshot out, and exits with code 0. */
const UNREAD_SNAPSHOT = /(could not|failed to) load snapshot/;

/** Runs restic on the repository; returns its output. A lock that a dead restic has left is removed. */
export async function restic(
  context: StepContext,
  repository: Repository,
  args: string[],
  options: ProgramOptions = {},
): Promise<string> {
  const { code, output, errors } = await runRestic(context, repository, args, options);
  if (code !== 0) {
    const [cause, text] = causeOf(repository, errors || `exit ${code}`);
    const isDamaged = args[0] === "restore" && DAMAGE.test(errors);
    const message = text + (await versionHint(context, repository));
    throw new CreelError(isDamaged ? "backup_damaged" : cause, { message });
  }
  const unread = context.needsAllSnapshots && lineWith(errors, UNREAD_SNAPSHOT);
  if (unread) throw conflict(`a snapshot cannot be read: ${withoutSecrets(repository, unread)}`);
  if (!output) throw permanentError(`the output of restic ${args[0]} is too large`);
  return output.toString();
}

/** Like {@link restic}, but returns a non-zero exit code instead of throwing. */
export async function runRestic(
  context: StepContext,
  repository: Repository,
  args: string[],
  options: ProgramOptions,
): Promise<ProgramResult> {
  const result = await attempt(context, repository, args, options);
  if (result.code === 0 || !/already locked/.test(result.errors)) return result;
  await attempt(context, repository, ["unlock"], {});
  const { clock, signal, waitsForLocks } = context;
  const end = elapsed(clock) + (waitsForLocks ? LOCK_WAIT_MS : 0);
  for (; ; await sleep(clock, POLL_MS, signal)) {
    const again = await attempt(context, repository, args, options);
    if (again.code === 0 || !/already locked/.test(again.errors) || elapsed(clock) >= end) return again;
  }
}

/** Whether this node's restic is 0.`minor` or newer. */
export async function isResticAtLeast(context: StepContext, minor: number): Promise<boolean> {
  return (await findRestic(context)).minor >= minor;
}

let checked: { file: string; minor: number } | undefined;

/** The restic of Creel's package, or else the system's. Throws unless its version is supported. */
async function findRestic(context: StepContext): Promise<{ path: string; minor: number }> {
  const path = findProgram("restic", dirname(context.engineBinary)) ?? requireProgram("restic");
  const { ino, ctimeMs } = statSync(path);
  const file = `${path} ${ino} ${ctimeMs}`;
  if (checked?.file !== file) {
    const version = await outputOf(context, [path, "version"]);
    const problem = resticProblem(version);
    if (problem) throw permanentError(`on ${hostname()}, ${problem}`);
    checked = { file, minor: resticMinor(version) };
  }
  return { path, minor: checked.minor };
}

async function versionHint(context: StepContext, { env }: Repository): Promise<string> {
  const names = Object.keys(env).filter((name) => name.startsWith("RESTIC_REST_"));
  if (names.length === 0 || (await isResticAtLeast(context, 16))) return "";
  return `; ${names.join(" and ")} need restic 0.16 or newer, which ${hostname()} does not have: upgrade it, or write rest:https://USER:PASSWORD@HOST/`;
}

async function attempt(
  context: StepContext,
  repository: Repository,
  args: string[],
  options: ProgramOptions,
) {
  const { path } = await findRestic(context);
  mkdirSync(context.runDir, { recursive: true, mode: 0o700 });
  const keys = mkdtempSync(join(context.runDir, "restic-"));
  const env = {
    ...repository.env,
    ...options.env,
    HOME: process.env.HOME ?? "/root",
    TMPDIR: context.tempDir,
    RESTIC_REPOSITORY: repository.location,
    RESTIC_PASSWORD: repository.password,
    // each key that it tries takes half a second
    RESTIC_KEY_HINT: repository.keyId,
    RESTIC_CACHE_DIR: join(context.dir, "cache"),
    RESTIC_PROGRESS_FPS: "0.2",
  };
  const file = (name: string, content: string) => {
    writeFileSync(join(keys, name), content, { mode: 0o600 });
    return join(keys, name);
  };
  let pid = 0;
  let stderr = "";
  let last = { at: elapsed(context.clock), bytes: 0, time: 0 };
  const check = () => {
    // newer versions retry this for minutes, although their init creates the bucket
    if (args[0] !== "init" && /bucket does not exist/.test(stderr))
      throw new CreelError("repository_missing", { message: missingText(repository) });
    const now = { at: elapsed(context.clock), ...activityOf(pid) };
    if (now.bytes - last.bytes > MIN_BYTES || now.time - last.time > MIN_BUSY_MS) last = now;
    if (now.at - last.at < STALL_MS) return;
    const where = `the repository ${shownRepository(repository.location)}`;
    const cause = stderr && `: ${withoutSecrets(repository, lastLines(stderr, 1))}`;
    const message = `${where} has been unavailable for ${STALL_MS / 1000} s on ${hostname()}${cause}`;
    // restic also keeps retrying to read a damaged file
    throw args[0] === "restore" && DAMAGE.test(stderr)
      ? new CreelError("backup_damaged", { message })
      : permanentError(message);
  };
  try {
    // restic reads this variable only from 0.16 on
    const roots = repository.env.RESTIC_CACERT ? ["--cacert", repository.env.RESTIC_CACERT] : [];
    const command = [path, ...sshOptions(repository, file), ...roots, ...args];
    return await withPeriodicCheck(context, POLL_MS, check, (inner) =>
      runProgram(inner, command, {
        ...options,
        env,
        onStart(child) {
          pid = child.pid!;
        },
        onErrors(text) {
          stderr = text;
          options.onErrors?.(text);
        },
      }),
    );
  } finally {
    removeTreeSync(keys);
  }
}

/** A process's total I/O in bytes, and the milliseconds that it has spent running or waiting for a CPU. */
function activityOf(pid: number): { bytes: number; time: number } {
  const sum = (file: string, pattern: RegExp) => {
    const [, a = 0, b = 0] =
      orElse(() => pattern.exec(readFileSync(`/proc/${pid}/${file}`, "utf8")), null) ?? [];
    return Number(a) + Number(b);
  };
  const threads = orElse(() => readdirSync(`/proc/${pid}/task`), []);
  const nanos = threads.reduce((total, id) => total + sum(`task/${id}/schedstat`, /^(\d+) (\d+)/), 0);
  return { bytes: sum("io", /rchar: (\d+)\nwchar: (\d+)/), time: nanos / 1e6 };
}

function orElse<T>(read: () => T, otherwise: T): T {
  try {
    return read();
  } catch {
    // the process has exited, or the line was truncated
    return otherwise;
  }
}

type Cause = "operation_failed" | "repository_missing" | "repository_password_wrong";

function causeOf(repository: Repository, errors: string): [Cause, string] {
  const where = shownRepository(repository.location);
  const stderr = withoutSecrets(repository, asText(errors));
  const failed = (text: string): [Cause, string] => ["operation_failed", text];
  if (/wrong password/.test(stderr))
    return ["repository_password_wrong", `the password of the repository ${where} is wrong`];
  if (/no space left|disk quota exceeded/i.test(stderr))
    return failed(
      `not enough disk space for restic on ${hostname()} or in the repository ${where}: ${lineWith(stderr, /no space left|disk quota/i)}`,
    );
  if (/already locked/.test(stderr))
    return failed(
      `the repository ${where} is locked: ${lineWith(stderr, /already locked/).replace(/^.*already locked /, "")}; a stale lock expires after 30 minutes`,
    );
  const config = lineWith(stderr, /unable to open config file/);
  if (/no such file|does not exist|not found/i.test(config))
    return ["repository_missing", missingText(repository)];
  return failed(
    `restic failed on ${hostname()}: ${config || lastLines(stderr.replace(/^(github\.com|main\.|runtime\.|\t).*$/gm, ""))}`,
  );
}

function missingText({ location }: Repository): string {
  return `there is no repository at ${shownRepository(location)}, according to ${hostname()}`;
}

/** With --json, restic 0.18 and newer print their last error as JSON. */
function asText(errors: string): string {
  return errors.replace(/^\{"message_type":"exit_error".*$/gm, (line) =>
    orElse(() => JSON.parse(line).message, line),
  );
}

function lineWith(text: string, pattern: RegExp): string {
  return (text.split("\n").find((line) => pattern.test(line)) ?? "").replace(/^Fatal: /, "").slice(0, 400);
}

function withoutSecrets({ location }: Repository, text: string): string {
  return text.replaceAll(location, shownRepository(location));
}
