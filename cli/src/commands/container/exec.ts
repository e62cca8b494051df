import { truncatedOutputError } from "@creel/shared/client/frames";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import { polled, until } from "../../live/follow.ts";
import { linesOfFiles } from "../../options/files.ts";
import { environment } from "../../options/key-values.ts";
import { collect } from "../../options/values.ts";
import type { Client } from "../../rest/client.ts";
import { copyOutput, exitForFailure } from "./foreground.ts";
import { locateContainer } from "./locate.ts";
import { configuredDetachKeys, followSize, forwardInput, requireTerminal, resize } from "./terminal.ts";

const POLL_MS = 20;
const EXIT_WAIT_MS = 5000;

/** The options of `creel exec`. */
export interface ExecOptions {
  detach?: boolean;
  interactive?: boolean;
  tty?: boolean;
  TTY?: boolean;
  env?: string[];
  envFile?: string[];
  user?: string;
  workdir?: string;
  privileged?: boolean;
  detachKeys?: string;
}

/** `creel exec` */
export function exec(command: Command, bind: Bind): void {
  command
    .argument("<container>", "container, or a service or task on any node")
    .argument("<command...>")
    .passThroughOptions()
    .option("-d, --detach", "run the command in the background")
    .option("-i, --interactive", "keep stdin open")
    .option("-t, --tty", "allocate a TTY")
    .option("-T, --no-TTY", "attach stdin without a TTY, as in Docker Compose")
    .option("-e, --env <name=value>", "set an environment variable", collect)
    .option("--env-file <file>", "read environment variables from a file", collect)
    .option("-u, --user <user>", "user and optional group, by name or ID")
    .option("-w, --workdir <dir>", "working directory")
    .option("--privileged", "give the command all capabilities")
    .option("--detach-keys <keys>", "keys for detaching (default: ctrl-p,ctrl-q)")
    .action(bind(runExec));
  examples(
    command,
    "creel exec -it web sh",
    "creel exec web.2 ps",
    "creel exec -e LEVEL=debug -w /app web ./job",
  );
}

async function runExec(
  context: Context,
  container: string,
  command: string[],
  o: ExecOptions,
): Promise<void> {
  const { client, container: id } = await locateContainer(context, container);
  // -T comes from Compose, where stdin is always attached: exec -T db psql < dump.sql
  await execIn(context, client, id, command, o.TTY === false ? { ...o, tty: false, interactive: true } : o);
}

/** Runs a command in a container through `client`, and propagates its exit code. */
export async function execIn(
  context: Context,
  client: Client,
  id: string,
  command: string[],
  o: ExecOptions,
): Promise<void> {
  const tty = o.tty ?? false;
  if (tty && o.interactive && !o.detach) requireTerminal();
  const detachKeys = o.detachKeys ?? configuredDetachKeys();
  const { Id } = await client.call("POST /containers/:id/exec", {
    params: { id },
    body: {
      Cmd: command,
      Env: [...(environment(linesOfFiles(o.envFile)) ?? []), ...(environment(o.env) ?? [])],
      User: o.user ?? "",
      WorkingDir: o.workdir ?? "",
      Privileged: o.privileged ?? false,
      Tty: tty,
      AttachStdin: !o.detach && (o.interactive ?? false),
      AttachStdout: !o.detach,
      AttachStderr: !o.detach,
      DetachKeys: detachKeys ?? "",
    },
  });
  if (o.detach) {
    await client.call("POST /exec/:id/start", { params: { id: Id }, body: { Detach: true, Tty: tty } });
    return;
  }
  const { rows, columns } = process.stdout;
  const stream = await client
    .upgrade("POST /exec/:id/start", {
      params: { id: Id },
      body: {
        Detach: false,
        Tty: tty,
        ...(tty && rows && columns && { ConsoleSize: [rows, columns] }),
      },
    })
    .catch((error: unknown) => exitForFailure(context, error));
  const input = o.interactive ? forwardInput(stream.socket, tty, detachKeys) : undefined;
  const stopResize = tty ? followSize(client, "exec", Id) : () => {};
  try {
    if (tty) await resize(client, "exec", Id);
    await copyOutput(stream, tty);
  } finally {
    input?.restore();
    stopResize();
    stream.socket.destroy();
  }
  if (input?.detached()) return;
  const status = await exitStatus(client, Id);
  if (status !== 0) throw new Exit(status);
}

/** Polls for the exit code, which can lag behind the end of the output. */
async function exitStatus(client: Client, id: string): Promise<number> {
  const deadline = Date.now() + EXIT_WAIT_MS;
  const states = polled(() => client.call("GET /exec/:id/json", { params: { id } }), { everyMs: POLL_MS });
  const state = await until(states, ({ Running }) => !Running || Date.now() > deadline);
  if (state.Running) throw truncatedOutputError();
  return state.ExitCode ?? 0;
}
