// Runs a service's own dump and restore commands, which write its data to a single file and read it back.

import { chmodSync, mkdirSync, readFileSync, statSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { elapsed, unless } from "@creel/shared";
import { BACKGROUND_RESOURCES } from "@creel/shared/background";
import { Dump } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { ContainerSpec, ExecCreateRequest, LogsRequest } from "@creel/shared/gen/engine/v1/container.ts";
import type { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { pathExists } from "@creel/shared/local-files";
import { framesOf } from "../engine/frames.ts";
import { permanentError, type StepContext, withPeriodicCheck } from "./environment.ts";
import { oomKillCount, outOfMemory, throwIfOomKilled } from "./out-of-memory.ts";
import { lastLines } from "./programs.ts";

/** The name of the file in a snapshot. */
export const DUMP_FILE = "dump";
/** The metadata file next to the dump, with the restore command. */
export const DUMP_METADATA_FILE = "restore.json";
const SILENCE_MS = 600_000;
const MAX_RESTORE_MS = 24 * 3_600_000;
/** Timeout of the restore command in a restore test: a base time, plus a share for the dump's size. */
const RESTORE_TEST_TIMEOUT = { ms: 30 * 60_000, bytesPerMs: 1_000 };
/** Runs the command in `$0`. Where the shell can, a pipeline fails if one of its commands does. */
const RUN = '(set -o pipefail) 2>/dev/null && set -o pipefail; (eval "$0")';
/** A dump shares its container with the database, which gets the CPU first and is killed last. An image may lack renice. */
const LOWER_PRIORITY = `{ echo ${BACKGROUND_RESOURCES.oomScoreAdj} >/proc/self/oom_score_adj; renice -n 10 -p $$; } >/dev/null 2>&1`;
const SIGKILLED = 137;
const STDOUT = 1;

/** Writes the output of the dump command, which runs in the container, to a file; throws unless the command succeeds. */
export async function writeDump(
  context: StepContext,
  containerId: string,
  dump: Dump,
  path: string,
): Promise<void> {
  const { engine, clock, random } = context;
  // A random end marker proves that the output is complete, even if the engine restarted meanwhile.
  const mark = Buffer.from(random.bytes(16)).toString("hex");
  const oomKillsBefore = oomKillCount();
  const cmd = ["/bin/sh", "-c", `${LOWER_PRIORITY}; ${RUN} && printf %s "$1"`, dump.dumpCommand, mark];
  const { id } = await engine.containers.execCreate(
    ExecCreateRequest.fromPartial({ containerId, cmd, stdout: true, stderr: true }),
  );
  await using file = await open(path, "w", 0o600);
  let [size, end, errors, lastOutputAt] = [0, "", "", elapsed(clock)];
  const check = () => {
    if (elapsed(clock) - lastOutputAt > SILENCE_MS)
      throw permanentError("the dump command has printed nothing for 10 minutes");
  };
  const { socket } = await engine.containers.execStart({ id, detach: false, height: 0, width: 0 });
  await withPeriodicCheck(context, SILENCE_MS / 10, check, async ({ signal }) => {
    for await (const [stream, data] of framesOf(socket, signal)) {
      lastOutputAt = elapsed(clock);
      if (stream !== STDOUT) errors = (errors + data).slice(-4096);
      else {
        await file.writeFile(data);
        size += data.length;
        end = (end + data.subarray(-mark.length).toString("latin1")).slice(-mark.length);
      }
    }
  });
  if (end !== mark) {
    const { exitCode, running } = await engine.containers.execInspect({ id });
    if (exitCode === SIGKILLED && oomKillCount() > oomKillsBefore) throw outOfMemory("the dump command");
    const how = running || exitCode === 0 ? "was interrupted" : `exited with code ${exitCode}`;
    throw permanentError(`the dump command ${how}${errors && `: ${lastLines(errors)}`}`);
  }
  if (size === mark.length)
    throw permanentError("the dump command has printed nothing: its output is the backup");
  await file.truncate(size - mark.length);
}

/** The metadata stored with a dump. Omits the environment, which has passwords, since every node can read the repository. */
export function dumpMetadata({ restoreCommand, target, container }: Dump): string {
  const subpath = container?.mounts.find((mount) => mount.target === target)?.subpath;
  return JSON.stringify({ restoreCommand, target, subpath, image: container?.image, user: container?.user });
}

/** Combines the restore command stored with a dump with the service's current container spec, if the service still exists. */
export function resolveRestoreCommand(folder: string, current: Dump | undefined): Dump | undefined {
  const path = join(folder, DUMP_METADATA_FILE);
  if (!pathExists(path)) return current?.restoreCommand ? current : undefined;
  const stored: Record<string, unknown> = JSON.parse(readFileSync(path, "utf8"));
  const [restoreCommand, target, subpath, image, user] = [
    "restoreCommand",
    "target",
    "subpath",
    "image",
    "user",
  ].map((key) => String(stored[key] ?? ""));
  const mounts = [{ type: "volume", target, subpath }];
  return Dump.fromPartial({
    restoreCommand,
    target,
    container: { image, user, ...current?.container, mounts },
  });
}

/** Fills an empty volume by running the restore command in an isolated container of the service's image. */
export async function restoreDump(
  context: StepContext,
  dump: Dump,
  path: string,
  volume: Volume,
  trial: boolean,
): Promise<void> {
  const { engine, signal } = context;
  const timeoutMs = trial
    ? Math.round(RESTORE_TEST_TIMEOUT.ms + statSync(path).size / RESTORE_TEST_TIMEOUT.bytesPerMs)
    : MAX_RESTORE_MS;
  const { image, registryAuth, env, user, groups, dir, mounts, shmSize } = dump.container;
  const mount = mounts.find(({ target }) => target === dump.target)!;
  await context.ensureImage(image, registryAuth, signal);
  if (mount.subpath !== "") mkdirSync(join(volume.mountpoint, mount.subpath), { recursive: true });
  // readable for the container's user; only root can enter the parent directory
  chmodSync(path, 0o444);
  const spec = ContainerSpec.fromPartial({
    ...{ image, env, user, groups, shmSize },
    entrypoint: ["/bin/sh"],
    cmd: ["-c", `exec </creel-dump; ${RUN}`, dump.restoreCommand],
    workingDir: dir,
    networkMode: "none",
    resources: trial ? BACKGROUND_RESOURCES : { oomScoreAdj: BACKGROUND_RESOURCES.oomScoreAdj },
    healthcheck: { test: ["NONE"] },
    log: { driver: "json-file" },
    mounts: [
      { ...mount, source: volume.name, readOnly: false },
      { type: "bind", source: path, target: "/creel-dump", readOnly: true },
    ],
  });
  const { id } = await engine.containers.create({ name: restoreContainerName(context), spec });
  try {
    await engine.containers.start({ id });
    const deadline = AbortSignal.timeout(timeoutMs);
    const wait = engine.containers.wait(
      { id, condition: "not-running" },
      { signal: AbortSignal.any([signal, deadline]), timeoutMs: 2 * timeoutMs },
    );
    let exitCode = -1;
    try {
      for await (const { kind } of wait) if (kind?.$case === "result") exitCode = kind.value.exitCode;
    } catch (error) {
      if (!deadline.aborted) throw error;
    }
    signal.throwIfAborted();
    if (exitCode === 0) return;
    await throwIfOomKilled(context, id, "the restore command");
    const output = await lastOutput(context, id);
    const how = deadline.aborted
      ? `timed out after ${Math.round(timeoutMs / 60_000)} minutes`
      : `exited with code ${exitCode}`;
    throw permanentError(`the restore command ${how}${output && `: ${output}`}`);
  } finally {
    await removeRestoreContainer(context);
  }
}

/** The end of a container's output, in one line. */
export async function lastOutput({ engine, signal }: StepContext, id: string): Promise<string> {
  const { socket } = await engine.containers.logs(
    LogsRequest.fromPartial({ id, stdout: true, stderr: true, tail: 5 }),
  );
  let output = "";
  for await (const [, data] of framesOf(socket, signal)) output += data;
  return lastLines(output, 4);
}

/** Removes the container of the operation's restore command, if there is one. */
export async function removeRestoreContainer(context: StepContext): Promise<void> {
  await context.engine.containers
    .remove({ id: restoreContainerName(context), force: true, volumes: true })
    .catch(unless("no_such_container"));
}

/** The name of the container in which the operation runs a restore command or a restore test. */
export function restoreContainerName({ operationId }: StepContext): string {
  return `creel-restore-${operationId}`;
}
