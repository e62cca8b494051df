import { createContext, Script } from "node:vm";
import { CreelError } from "./errors/error.ts";

/** What users bring takes milliseconds. The thread also serves Raft and heartbeats, which cannot wait much longer. */
const MAX_MS = 1_000;

/** Work that takes less is always done. */
const QUICK_MS = 50;
/** Longer work of all callers together may take so much at once, and then a fifth of the time. */
const MAX_BUDGET_MS = 4_000;
const SHARE = 0.2;

const budget = { ms: MAX_BUDGET_MS, at: 0 };

function allowedMs(): number {
  const now = performance.now();
  budget.ms = Math.min(MAX_BUDGET_MS, budget.ms + (now - budget.at) * SHARE);
  budget.at = now;
  return Math.max(QUICK_MS, Math.min(MAX_MS, budget.ms));
}

function msSince(before: NodeJS.CpuUsage): number {
  const { user, system } = process.threadCpuUsage(before);
  return (user + system) / 1000;
}

let sandbox: { script: Script; context: { work?: (() => unknown) | undefined } } | undefined;

/**
 * Runs `work`, whose cost a client's input determines, and ends it with `too_complex` after about a second of processor time,
 * or sooner after much of such work.
 * It may be ended anywhere and, if a busy machine gave it less than that, begun again: it must change nothing outside.
 */
export function limitWork<T>(what: string, work: () => T): T {
  sandbox ??= { script: new Script("work()"), context: createContext({}) };
  const { script, context } = sandbox;
  const allowed = allowedMs();
  for (let timeout = Math.ceil(allowed); ; ) {
    const before = process.threadCpuUsage();
    context.work = work;
    try {
      return script.runInContext(context, { timeout, displayErrors: false });
    } catch (cause) {
      if (cause instanceof RangeError) throw new CreelError("too_complex", { what }, { cause });
      if ((cause as NodeJS.ErrnoException).code !== "ERR_SCRIPT_EXECUTION_TIMEOUT") throw cause;
      const share = msSince(before) / allowed;
      if (share >= 0.6) throw new CreelError("too_complex", { what }, { cause });
      timeout = Math.ceil(timeout / Math.max(share, 0.1));
    } finally {
      context.work = undefined;
      const used = msSince(before);
      if (used > QUICK_MS) budget.ms = Math.max(0, budget.ms - used);
    }
  }
}
