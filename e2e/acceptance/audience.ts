import { setTimeout as delay } from "node:timers/promises";
import type { Application } from "./application.ts";
import type { Visit, Write } from "./invariants.ts";
import type { Visitor } from "./visitor.ts";

const MAX_PAUSE_MS = 10_000;
/** A visit that takes longer counts as failed, even if it completes. */
const PATIENCE_MS = 60_000;

/** Production's visitors, who alternate between page views and writes, and the ledger of their acknowledged writes. */
export class Audience {
  readonly visits: Visit[] = [];
  readonly ledger: Write[] = [];
  /** The version that must serve. Undefined while a deployment is under way. */
  expected: number | undefined;
  lastVersion: number | undefined;
  readonly #app: Application;
  readonly #pauseMs: number;
  readonly #patienceMs: number;
  readonly #byVisitor = new Map<Visitor, Visit[]>();
  readonly #loops: Promise<void>[] = [];
  #tokens = 0;
  #isStopped = false;

  constructor(app: Application, busyMachine = false) {
    this.#pauseMs = busyMachine ? 3000 : 1500;
    this.#patienceMs = busyMachine ? Infinity : PATIENCE_MS;
    this.#app = app;
  }

  add(visitor: Visitor): void {
    this.#loops.push(this.#keepVisiting(visitor));
  }

  /** Whether each visitor's last two visits began after `time` and succeeded. */
  isServedSince(time: number): boolean {
    return [...this.#byVisitor.values()].every(
      (visits) => visits.slice(-2).filter(({ began, error }) => began >= time && !error).length === 2,
    );
  }

  /** When the last visitor completed a first successful visit that began after `time`. */
  firstServedAfter(time: number): number {
    return [...this.#byVisitor.values()]
      .map((visits) => visits.find(({ began, error }) => began >= time && !error)?.ended ?? Infinity)
      .reduce((a, b) => Math.max(a, b));
  }

  /** Makes visitors that have waited `ms` for a response abort it and try again. */
  reloadAfter(ms: number): void {
    for (const visitor of this.#byVisitor.keys()) if (Date.now() - visitor.waitingSince > ms) visitor.close();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    for (const visitor of this.#byVisitor.keys()) visitor.close();
    await Promise.all(this.#loops);
  }

  async #keepVisiting(visitor: Visitor): Promise<void> {
    const own: Visit[] = [];
    this.#byVisitor.set(visitor, own);
    while (!this.#isStopped) {
      const visit = await this.#visit(visitor, own.length === 0 || own.at(-1)?.error !== undefined);
      own.push(visit);
      this.visits.push(visit);
      // Slow responses mean that the machine is short of CPU.
      await delay(Math.min(this.#pauseMs + (visit.error ? 0 : 3 * (Date.now() - visit.began)), MAX_PAUSE_MS));
    }
    visitor.close();
  }

  async #visit(visitor: Visitor, logsIn: boolean): Promise<Visit> {
    const visit: Visit = { began: Date.now() };
    const { expected } = this;
    try {
      if (logsIn) await this.#app.logIn?.(visitor);
      visit.version = await this.#app.view(visitor);
      this.lastVersion = visit.version;
      if (expected === this.expected) visit.expected = expected;
      const [token, sent] = [`token${++this.#tokens}x`, Date.now()];
      await this.#app.write(visitor, token);
      this.ledger.push({ token, sent, acknowledged: Date.now() });
    } catch (error) {
      visit.error = (error as Error).message.split("\n")[0] || String(error);
    }
    visit.ended = Date.now();
    if (visit.ended - visit.began > this.#patienceMs) visit.error ??= "the visit took over a minute";
    return visit;
  }
}
