import { createContext, Script } from "node:vm";
import { CreelError } from "./errors/error.ts";

/** What users bring takes milliseconds. The thread also serves Raft and heartbeats, which cannot wait much longer. */
const MAX_MS = 1_000;

let sandbox: { script: Script; context: { work?: (() => unknown) | undefined } } | undefined;

/**
 * Runs `work`, whose cost a client's input determines, and ends it with `too_complex` after about a second of processor time.
 * It may be ended anywhere and, if a busy machine gave it less than that, begun again: it must change nothing outside.
 */
export function limitWork<T>(what: string, work: () => T): T {
  sandbox ??= { script: new Script("work()"), context: createContext({}) };
  const { script, context } = sandbox;
  for (let timeout = MAX_MS; ; ) {
    const before = process.threadCpuUsage();
    context.work = work;
    try {
      return script.runInContext(context, { timeout, displayErrors: false });
    } catch (cause) {
      if (cause instanceof RangeError) throw new CreelError("too_complex", { what }, { cause });
      if ((cause as NodeJS.ErrnoException).code !== "ERR_SCRIPT_EXECUTION_TIMEOUT") throw cause;
      const { user, system } = process.threadCpuUsage(before);
      const share = (user + system) / 1000 / MAX_MS;
      if (share >= 0.6) throw new CreelError("too_complex", { what }, { cause });
      timeout = Math.ceil(timeout / Math.max(share, 0.1));
    } finally {
      context.work = undefined;
    }
  }
}
