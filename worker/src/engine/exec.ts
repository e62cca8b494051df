import { sleep, systemClock } from "@creel/shared";
import type { Hook } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { ExecCreateRequest } from "@creel/shared/gen/engine/v1/container.ts";
import type { EngineClient } from "./client.ts";
import { framesOf } from "./frames.ts";

const MAX_OUTPUT = 4096;
/** The exit status is known shortly after the output has ended. */
const POLL_MS = 20;

/** Runs a command in a container, and returns its exit status and the end of its output. */
export async function exec(
  { containers }: EngineClient,
  containerId: string,
  { command: cmd, ...options }: Hook,
  signal: AbortSignal,
): Promise<{ exitCode: number; output: string }> {
  const request = ExecCreateRequest.fromPartial({ containerId, cmd, ...options, stdout: true, stderr: true });
  const { id } = await containers.execCreate(request);
  const { socket } = await containers.execStart({ id, detach: false, height: 0, width: 0 });
  let output = "";
  for await (const [, data] of framesOf(socket, signal)) output = (output + data).slice(-MAX_OUTPUT);
  for (; ; await sleep(systemClock, POLL_MS)) {
    const { exitCode, running } = await containers.execInspect({ id });
    if (!running) return { exitCode, output };
    signal.throwIfAborted();
  }
}
