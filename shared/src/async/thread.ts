// Work whose cost a client's input determines runs in a worker thread, because the main one serves Raft and heartbeats.
// It is limited by CPU time and memory, never by elapsed time, so a busy machine only makes it slower.
import { once } from "node:events";
import { deserialize, serialize } from "node:v8";
import { parentPort, Worker } from "node:worker_threads";
import { CreelError, isCreelError } from "../errors/error.ts";
import { Semaphore } from "./semaphore.ts";

const CHECK_MS = 50;
/** An idle thread exits, to free its memory. */
const IDLE_MS = 30_000;
/** Polled, because one large allocation beyond a worker's `resourceLimits` aborts the whole process. */
const MAX_HEAP_BYTES = 256 << 20;
/** Results are limited because the main thread deserializes them synchronously, copying a string for every reference to it. */
const MAX_RESULT_VALUES = 2_000_000;
const MAX_RESULT_TEXT = 128 << 20;

/** Pure functions that take and return plain data. */
type Jobs = Record<string, (...args: never[]) => unknown>;

type Reply =
  | { kind: "result"; value: unknown }
  | { kind: "error"; error: Error; fields: Pick<CreelError, "code"> | undefined }
  | { kind: "too-complex" };

/** The module `name` next to the module `beside`. It needs an entry point of that name in creeld's bundle. */
export function entryPoint(name: string, beside: string): URL {
  return new URL(`${name}.${beside.endsWith(".ts") ? "ts" : "mjs"}`, beside);
}

/** Runs the jobs of a module that calls {@link serveJobs}, one at a time. The thread starts on demand. */
export class JobThread<T extends Jobs> {
  readonly #module: URL;
  readonly #maxCpuMs: number;
  readonly #mutex = new Semaphore(1);
  #worker: Worker | undefined;
  #idleTimer: NodeJS.Timeout | undefined;

  /** See {@link entryPoint} for `name` and `beside`. */
  constructor(name: string, beside: string, maxCpuMs: number) {
    this.#module = entryPoint(name, beside);
    this.#maxCpuMs = maxCpuMs;
  }

  /** Throws `too_complex` for `what` if the job exceeds a limit. The job's own errors keep their fields, but not their subclass. */
  async run<K extends keyof T>(what: string, job: K, ...args: Parameters<T[K]>): Promise<ReturnType<T[K]>> {
    const reply = await this.#mutex.run(() => this.#execute(serialize([job, args])));
    if (reply.kind === "result") return reply.value as ReturnType<T[K]>;
    if (reply.kind === "too-complex") throw new CreelError("too_complex", { what });
    const { error, fields } = reply;
    throw fields ? Object.assign(CreelError.withText(fields.code, error.message), fields) : error;
  }

  async #execute(request: Buffer): Promise<Reply> {
    clearTimeout(this.#idleTimer);
    try {
      // the garbage of a large job must not count against the next one
      if (this.#worker && (await heapOf(this.#worker)) > MAX_HEAP_BYTES / 4) this.#stop();
      this.#worker ??= await this.#start();
      this.#worker.ref();
      return await replyOf(this.#worker, request, this.#maxCpuMs);
    } catch (error) {
      this.#stop();
      const { code } = error as NodeJS.ErrnoException;
      if (code === "ABORT_ERR" || code === "ERR_WORKER_OUT_OF_MEMORY") return { kind: "too-complex" };
      throw error;
    } finally {
      this.#worker?.unref();
      this.#idleTimer = setTimeout(() => this.#stop(), IDLE_MS).unref();
    }
  }

  async #start(): Promise<Worker> {
    const worker = new Worker(this.#module);
    // a running job also receives the error, through `once`
    worker.on("error", () => this.#worker === worker && this.#stop());
    await once(worker, "message");
    return worker;
  }

  #stop(): void {
    void this.#worker?.terminate();
    this.#worker = undefined;
  }
}

async function heapOf(worker: Worker): Promise<number> {
  return (await worker.getHeapStatistics()).used_heap_size;
}

/** Rejects with an AbortError once the job has used too much CPU time or memory. */
async function replyOf(worker: Worker, request: Buffer, maxCpuMs: number): Promise<Reply> {
  const before = await worker.cpuUsage();
  const exceeded = new AbortController();
  const check = async (): Promise<void> => {
    const [{ user, system }, heap] = await Promise.all([worker.cpuUsage(before), heapOf(worker)]);
    if ((user + system) / 1000 > maxCpuMs || heap > MAX_HEAP_BYTES) exceeded.abort();
  };
  // measuring fails only if the thread has died, which `once` reports
  const timer = setInterval(() => check().catch(() => {}), CHECK_MS);
  try {
    worker.postMessage(request);
    const [reply] = await once(worker, "message", { signal: exceeded.signal });
    return deserialize(reply);
  } finally {
    clearInterval(timer);
  }
}

/** The worker's side of a {@link JobThread}. */
export function serveJobs(jobs: Jobs): void {
  parentPort?.on("message", (request: Uint8Array) => {
    const [name, args] = deserialize(request) as [string, never[]];
    const reply = attempt(() => jobs[name]?.apply(undefined, args));
    parentPort?.postMessage(serialize(isTooLarge(reply) ? { kind: "too-complex" } : reply));
  });
  parentPort?.postMessage("ready");
}

function attempt(job: () => unknown): Reply {
  try {
    return { kind: "result", value: job() };
  } catch (error) {
    // a stack overflow, or a string that is too long
    if (error instanceof RangeError) return { kind: "too-complex" };
    return { kind: "error", error: error as Error, fields: isCreelError(error) ? { ...error } : undefined };
  }
}

function isTooLarge(reply: Reply): boolean {
  const objects = new Set<object>([reply]);
  let [values, text] = [0, 0];
  for (const object of objects) {
    const children =
      Symbol.iterator in object ? (object as Iterable<unknown>) : Object.entries(object).flat();
    for (const child of children) {
      if (typeof child === "string" || child instanceof Uint8Array) text += child.length;
      else if (typeof child === "object" && child !== null) objects.add(child);
      if (++values > MAX_RESULT_VALUES || text > MAX_RESULT_TEXT) return true;
    }
  }
  return false;
}
