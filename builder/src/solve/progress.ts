import { createHash } from "node:crypto";
import { type Clock, messageOf } from "@creel/shared";
import type { DockerfileWarning } from "../parse/types.ts";
import type { BuildEvent, StepStatus } from "../types.ts";
import { isCanceled } from "./canceled.ts";

type Listener = (event: BuildEvent) => void;

/** Reports the events of a build. */
export class Progress {
  readonly #listener: Listener;
  readonly #clock: Clock;
  readonly #signal: AbortSignal;

  /** Steps that fail after `signal` has aborted are reported as canceled. */
  constructor(listener: Listener, clock: Clock, signal: AbortSignal) {
    this.#listener = listener;
    this.#clock = clock;
    this.#signal = signal;
  }

  /** Creates a step's report; `identity` distinguishes steps with the same name. */
  step(name: string, details: Pick<StepStatus, "instruction" | "metadata"> = {}, identity = ""): StepReport {
    const digest = `sha256:${createHash("sha256").update(`${identity}\0${name}`).digest("hex")}`;
    const status = { digest, name, inputs: [], ...details };
    return new StepReport(this.#listener, this.#clock, this.#signal, status);
  }

  warn(step: string, warning: DockerfileWarning, dockerfile: { name: string; text: string }): void {
    const { name, text } = dockerfile;
    this.#listener({ type: "warning", step, warning, dockerfile: { name, text } });
  }
}

/** Reports the state of one step. */
export class StepReport {
  readonly #listener: Listener;
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  readonly #transfers = new Map<string, { started: number; total: number }>();
  #status: StepStatus;

  constructor(listener: Listener, clock: Clock, signal: AbortSignal, status: StepStatus) {
    this.#listener = listener;
    this.#clock = clock;
    this.#signal = signal;
    this.#status = status;
  }

  get digest(): string {
    return this.#status.digest;
  }

  /** Declares the steps that this one depends on. */
  after(...inputs: (string | undefined)[]): this {
    const digests = inputs.filter((input) => input !== undefined);
    this.#status = { ...this.#status, inputs: [...new Set([...this.#status.inputs, ...digests])] };
    return this;
  }

  start(): void {
    if (this.#status.started === undefined) this.#update({ started: this.#clock.now() });
  }

  /** Ends the step. `image` is the id that the image would have after it. */
  complete({ cached = false, image }: { cached?: boolean; image?: string } = {}): void {
    const now = this.#clock.now();
    const { started = now, instruction } = this.#status;
    this.#update({
      started,
      completed: now,
      ...(cached && { cached }),
      ...(instruction && { instruction: { ...instruction, ...(image !== undefined && { image }) } }),
    });
  }

  /** Ends the step with an error. A step that was canceled before it began is not reported. */
  fail(error: unknown): void {
    const canceled = this.#signal.aborted || isCanceled(error);
    if (this.#status.completed !== undefined || (canceled && this.#status.started === undefined)) return;
    const now = this.#clock.now();
    const { started = now } = this.#status;
    // buildx shows steps with this error as canceled
    const text = canceled ? "context canceled" : messageOf(error);
    this.#update({ started, completed: now, error: text });
  }

  container(id: string): void {
    this.#listener({ type: "container", step: this.digest, id });
  }

  output(stream: number, data: Uint8Array): void {
    this.#listener({ type: "output", step: this.digest, stream, data, time: this.#clock.now() });
  }

  /** Reports the progress of transfer `id`, in bytes. A step may have several transfers. */
  transfer(id: string, current: number, total: number): void {
    const started = this.#transfers.get(id)?.started ?? this.#clock.now();
    this.#transfers.set(id, { started, total: total || current });
    this.#listener({ type: "transfer", step: this.digest, id, current, total, started });
  }

  /** Ends a transfer, if there was one. */
  endTransfer(id: string): void {
    const transfer = this.#transfers.get(id);
    if (!transfer) return;
    this.#transfers.delete(id);
    const { started, total } = transfer;
    const completed = this.#clock.now();
    this.#listener({ type: "transfer", step: this.digest, id, current: total, total, started, completed });
  }

  /** Runs `action` between the step's start and its end. */
  async during<T>(action: (report: StepReport) => Promise<T>): Promise<T> {
    this.start();
    try {
      const result = await action(this);
      this.complete();
      return result;
    } catch (error) {
      this.fail(error);
      throw error;
    }
  }

  #update(change: Partial<StepStatus>): void {
    this.#status = { ...this.#status, ...change };
    this.#listener({ type: "step", step: this.#status });
  }
}
