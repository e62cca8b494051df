// Runs a database's own programs: in its container, or in a new one of its image.

import { unless } from "@creel/shared";
import { BACKGROUND_RESOURCES } from "@creel/shared/background";
import {
  ContainerSpec,
  ExecCreateRequest,
  LogsRequest,
  type Mount,
} from "@creel/shared/gen/engine/v1/container.ts";
import { framesOf } from "../../engine/frames.ts";
import { permanentError, type StepContext, type VolumeEnvironment, withTimeLimit } from "../environment.ts";
import { throwIfOomKilled } from "../out-of-memory.ts";
import { lastLines } from "../programs.ts";

/** The label by which creeld finds these containers after it was killed. */
const LABEL = "creel.continuous-backup";
const EXEC_TIMEOUT_MS = 60_000;
const MAX_OUTPUT = 64 << 10;
const STDOUT = 1;
/** Printed after a script succeeds, to show that its output is complete. */
const SUCCESS_MARKER = "\ncreel: done\n";

/** A script for /bin/sh. */
export interface Program {
  /** Used in error messages. */
  name: string;
  script: string;
  args?: string[];
  env?: string[];
  /** Passed to the script in the in-memory file `PASSWORD_FILE`. */
  password?: string;
}

/** See {@link Program.password}. */
export const PASSWORD_FILE = "/creel/password";

/** The helper container in which a program runs. */
export interface Sandbox {
  name: string;
  image: string;
  /** Ids on the node. */
  owner: { uid: number; gid: number };
  /** Folders of the node, by their paths in the container. */
  folders: Record<string, string>;
  /** The id of a container whose network namespace to join; default: no network. */
  networkOf?: string;
  /** Gives the program as much CPU as a task, because its delay means downtime or lost writes. */
  isUrgent?: boolean;
  /** Called for each output line. If it throws, the program is killed. */
  onLine?(line: string): void;
}

/** Runs a program in a running container; returns its output. */
export async function execute(
  outer: StepContext,
  containerId: string,
  program: Program,
  user = "",
): Promise<string> {
  const timedOut = `${program.name} has timed out after ${EXEC_TIMEOUT_MS / 1000} s`;
  return await withTimeLimit(outer, EXEC_TIMEOUT_MS, timedOut, async ({ engine, signal }) => {
    const { id } = await engine.containers.execCreate(
      ExecCreateRequest.fromPartial({
        containerId,
        user,
        cmd: commandOf(program),
        stdout: true,
        stderr: true,
      }),
    );
    const { socket } = await engine.containers.execStart({ id, detach: false, height: 0, width: 0 });
    return await readOutput(socket, signal, program);
  });
}

/** Runs a program in a temporary, unprivileged container, and returns the tail of its output. */
export async function runInSandbox(
  context: StepContext,
  sandbox: Sandbox,
  program: Program,
): Promise<string> {
  const { engine, signal } = context;
  const { name, image, owner, folders, networkOf } = sandbox;
  const binds = Object.entries(folders).map(
    ([target, source]): Partial<Mount> => ({ type: "bind", source, target }),
  );
  const spec = ContainerSpec.fromPartial({
    image,
    entrypoint: commandOf(program),
    env: program.env,
    user: `${owner.uid}:${owner.gid}`,
    usernsMode: "host",
    workingDir: "/",
    labels: { [LABEL]: "" },
    readOnly: true,
    resources: { ...BACKGROUND_RESOURCES, ...(sandbox.isUrgent && { cpuShares: 0 }) },
    security: { capDrop: ["ALL"], noNewPrivileges: true },
    networkMode: networkOf ? `container:${networkOf}` : "none",
    healthcheck: { test: ["NONE"] },
    log: { driver: "json-file", options: { "max-size": "1m", "max-file": "2" } },
    mounts: [...binds, { type: "tmpfs", target: "/tmp", tmpfsMode: 0o1777 }],
    files:
      program.password === undefined
        ? []
        : [{ target: PASSWORD_FILE, data: Buffer.from(program.password), ...owner, mode: 0o400 }],
  });
  await remove(context, name);
  const { id } = await engine.containers.create({ name, spec });
  try {
    await engine.containers.start({ id });
    const { socket } = await engine.containers.logs(
      LogsRequest.fromPartial({ id, follow: true, stdout: true, stderr: true, tail: -1 }),
    );
    return await readOutput(socket, signal, program, sandbox.onLine);
  } catch (error) {
    if (!signal.aborted) await throwIfOomKilled(context, id, program.name);
    throw error;
  } finally {
    await remove(context, id);
  }
}

/** Removes the containers of an earlier creeld. */
export async function removePrograms(environment: Pick<VolumeEnvironment, "engine">): Promise<void> {
  const { containers } = await environment.engine.containers.list({ all: true, labels: { [LABEL]: "" } });
  for (const { id, name } of containers) if (name.startsWith("creel-")) await remove(environment, id);
}

function commandOf({ script, args = [] }: Program): string[] {
  return ["/bin/sh", "-c", `(set -e\n${script}\n)\n[ $? = 0 ] && printf '${SUCCESS_MARKER}'`, "sh", ...args];
}

async function readOutput(
  socket: string,
  signal: AbortSignal,
  { name }: Program,
  onLine?: (line: string) => void,
): Promise<string> {
  let [output, errors, rest] = ["", "", ""];
  for await (const [stream, data] of framesOf(socket, signal)) {
    if (stream !== STDOUT) {
      errors = (errors + data).slice(-MAX_OUTPUT);
      continue;
    }
    output = (output + data).slice(-MAX_OUTPUT);
    const lines = (rest + data).split("\n");
    rest = (lines.pop() ?? "").slice(-MAX_OUTPUT);
    for (const line of lines) onLine?.(line);
  }
  if (!output.endsWith(SUCCESS_MARKER))
    throw permanentError(`${name} has failed: ${lastLines(errors) || "it was terminated"}`);
  return output.slice(0, -SUCCESS_MARKER.length);
}

async function remove({ engine }: Pick<VolumeEnvironment, "engine">, id: string): Promise<void> {
  await engine.containers.remove({ id, force: true, volumes: true }).catch(unless("no_such_container"));
}
