// One gRPC call costs creeld more CPU time than most steps cost the engine, so the steps of all tasks share their calls.
import { type Clock, CreelError, fromCode, isCreelError, type Millis, type Timer } from "@creel/shared";
import type { BatchResult, BatchStep } from "@creel/shared/gen/engine/v1/engine.ts";
import type { EngineClient } from "./client.ts";

type Step = NonNullable<BatchStep["kind"]>;
type Result = NonNullable<BatchResult["kind"]>;
type Kind = Exclude<Result["$case"], "error">;
type Value<K extends Kind> = Extract<Result, { $case: K }>["value"];
type Client = Pick<EngineClient, "socket"> & { containers: Pick<EngineClient["containers"], "batch"> };

/** The time that a step may take for each result except an exit, unless it has its own. */
const TIMEOUT_MS = 10 * 60_000;

/** A step and the results that it still has to get, in their order. */
interface Pending {
  /** Dropped once the engine has it: the call lasts as long as its containers run. */
  step: Step | undefined;
  timeoutMs: Millis;
  expected: { kind: Kind; result: PromiseWithResolvers<unknown> }[];
  timer?: Timer | undefined;
}

/** Sends the steps of one turn of the event loop to the engine in one call. Each step settles on its own. */
export class EngineBatches {
  readonly #client: Client;
  readonly #clock: Clock;
  #next: Pending[] = [];

  constructor(client: Client, clock: Clock) {
    this.#client = client;
    this.#clock = clock;
  }

  /** Adds a step, and returns a promise for each of its results. An error rejects all that are outstanding. */
  add<const Kinds extends Kind[]>(
    step: Step,
    kinds: Kinds,
    timeoutMs: Millis = TIMEOUT_MS,
  ): { [I in keyof Kinds]: Promise<Value<Kinds[I]>> } {
    const expected = kinds.map((kind) => ({ kind, result: Promise.withResolvers<unknown>() }));
    const results = expected.map(({ result }) => result.promise);
    // the caller stops at the first error
    for (const later of results.slice(1)) later.catch(() => {});
    if (this.#next.length === 0) setImmediate(() => void this.#send(this.#next.splice(0)));
    this.#next.push({ step, timeoutMs, expected });
    return results as { [I in keyof Kinds]: Promise<Value<Kinds[I]>> };
  }

  async #send(batch: Pending[]): Promise<void> {
    const call = new AbortController();
    const request = { steps: batch.map(({ step }) => ({ kind: step })) };
    // the callers retry after this error
    let failure: unknown = new CreelError("engine_unavailable", { socket: this.#client.socket });
    try {
      for (const pending of batch) this.#watch(pending, call);
      for await (const { results } of this.#client.containers.batch(request, { signal: call.signal })) {
        request.steps = [];
        for (const { step, kind } of results) {
          const pending = batch[step];
          if (!pending || !kind) continue;
          pending.step = undefined;
          settle(pending, kind);
          this.#watch(pending, call);
        }
      }
    } catch (error) {
      // one step could not be encoded, so nothing was sent
      if (isCreelError(error, "invalid_parameter") && request.steps.length > 1) {
        for (const pending of batch) void this.#send([pending]);
        return;
      }
      failure = error;
    }
    for (const pending of batch) fail(pending, failure);
  }

  /** Limits the wait for the step's next result. A timeout ends the call, so that the engine starts no container that nobody watches. */
  #watch(pending: Pending, call: AbortController): void {
    const { expected, timeoutMs } = pending;
    pending.timer?.cancel();
    if (expected.length === 0 || expected[0]?.kind === "exited") return;
    pending.timer = this.#clock.after(timeoutMs, () => {
      fail(
        pending,
        new CreelError("timeout", { what: `creel-engine (${this.#client.socket})`, ms: timeoutMs }),
      );
      call.abort();
    });
  }
}

function settle(pending: Pending, result: Result): void {
  const [next] = pending.expected;
  if (result.$case === "error") fail(pending, fromCode(result.value.code, result.value.message));
  else if (result.$case === next?.kind) pending.expected.shift()?.result.resolve(result.value);
}

function fail(pending: Pending, error: unknown): void {
  pending.timer?.cancel();
  for (const { result } of pending.expected.splice(0)) result.reject(error);
}
