import { type ChildProcess, spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import { type Logger, messageOf } from "@creel/shared";
import { entryPoint } from "@creel/shared/thread";
import type { Identity } from "@creel/shared/tls";
import type { LeasedContainer } from "./lease-renewer.ts";

/** One line of the renewer's input, as JSON. During an upgrade, the previous release's creeld may write it. */
export interface RenewerMessage {
  container: LeasedContainer;
  /** Sent through the pipe, because a locked manager has no readable key on its disk. */
  identity: Identity;
  managers: readonly string[];
}

export interface RenewerPaths {
  engineSocket: string;
  engineBinary: string;
  pidfile: string;
  /** Precedes the command. */
  launcher: string[];
}

/** It does little work, so these trade speed for memory. */
const NODE_FLAGS = ["--max-semi-space-size=1", "--no-opt", "--no-maglev", "--v8-pool-size=1"];

/** Starts the lease renewer on demand, as a process that outlives creeld. It exits by itself when it has no lease left. */
export class RenewerProcess {
  readonly #paths: RenewerPaths;
  readonly #logger: Logger;
  #child: ChildProcess | undefined;

  constructor(paths: RenewerPaths, logger: Logger) {
    this.#paths = paths;
    this.#logger = logger;
  }

  /** Never blocks. A message that is dropped is replaced by that of the next renewal. */
  send(message: RenewerMessage): void {
    if (!this.#child?.stdin?.writable) this.#child = message.container.term && this.#start();
    const input = this.#child?.stdin;
    if (input && !input.writableNeedDrain) input.write(`${JSON.stringify(message)}\n`);
  }

  #start(): ChildProcess | undefined {
    const { engineSocket, engineBinary, pidfile, launcher } = this.#paths;
    const main = fileURLToPath(entryPoint("renewer-main", import.meta.url));
    const warn = (error: unknown): undefined =>
      void this.#logger.warn({ error: messageOf(error) }, "cannot start the lease renewer; retrying");
    try {
      const [program, ...args] = [...launcher, process.execPath, ...NODE_FLAGS, main];
      const child = spawn(program, [...args, engineSocket, engineBinary, pidfile], {
        stdio: ["pipe", "ignore", "inherit"],
        env: { ...process.env, MALLOC_ARENA_MAX: "1" },
        detached: true,
        cwd: "/",
      });
      child.on("error", warn).unref();
      // it has exited, and the next message starts another
      child.stdin?.on("error", () => {});
      return child;
    } catch (error) {
      return warn(error);
    }
  }
}
