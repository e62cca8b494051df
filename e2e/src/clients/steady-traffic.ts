import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { text } from "node:stream/consumers";

/** What a client of {@link steadyTraffic} sends. */
export interface SteadyOptions {
  /** ADDRESS:PORT of `whoami`. */
  targets: string[];
  /** Requests per second: half on new connections, half on persistent ones. A tenth get slow responses. */
  rate: number;
  /** The number of connections that stay open. */
  standing: number;
  /** How long slow responses take. */
  slowMs: number;
  /** A request without a response in this time counts as failed. */
  timeoutMs: number;
}

/** What a client has seen. */
export interface SteadyReport {
  total: number;
  failures: { at: number; target: string; why: string }[];
}

/**
 * Starts a client process, prefixed by a `command` such as `nsenter …`. The returned function stops it and returns
 * its report.
 */
export function steadyTraffic(options: SteadyOptions, command: string[] = []): () => Promise<SteadyReport> {
  const script = join(import.meta.dirname, "steady-client.ts");
  const words = [...command, process.execPath, script, JSON.stringify(options)];
  const child: ChildProcess = spawn(words[0]!, words.slice(1), { stdio: ["pipe", "pipe", "inherit"] });
  const output = text(child.stdout!);
  const exited = once(child, "exit");
  return async () => {
    child.stdin!.end();
    const [code] = await exited;
    if (code !== 0) throw new Error(`the client ended with ${code}`);
    return JSON.parse(await output);
  };
}
