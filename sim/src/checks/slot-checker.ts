import type { LogChecker } from "../log-checker.ts";
import type { Machine } from "../machine.ts";

/**
 * How long two tasks of one slot may run while both nodes are connected: the start of a replacement before the old task has
 * stopped, and the old task's grace period.
 */
const ALLOWED_MS = 30_000;
/** The old task also waits up to this long for a disconnected machine, whose load balancer may still route to it. */
const DRAIN_MS = 120_000;

/** Checks that no slot has two running tasks for longer than allowed. */
export class SlotChecker {
  readonly #log: LogChecker;
  readonly #fail: (what: string) => void;
  /** The time at which two tasks were first seen running, by slot and tasks. */
  readonly #duplicates = new Map<string, number>();
  #lastDisconnected = 0;

  constructor(log: LogChecker, fail: (what: string) => void) {
    this.#log = log;
    this.#fail = fail;
  }

  check(machines: Machine[], hasLeader: boolean, now: number): void {
    if (machines.some(({ connected }) => !connected)) this.#lastDisconnected = now;
    const running = new Map<string, { task: string; machine: Machine }[]>();
    for (const machine of machines) {
      for (const task of machine.engine.running()) {
        const slot = this.#log.slotOf(task);
        if (slot === undefined) continue;
        const tasks = running.get(slot);
        if (tasks) tasks.push({ task, machine });
        else running.set(slot, [{ task, machine }]);
      }
    }
    const seen = new Set<string>();
    for (const [slot, tasks] of running) {
      // tasks on disconnected nodes, and on nodes whose engine does not respond, cannot be stopped
      const controllable = tasks.filter(
        ({ machine }) => hasLeader && machine.connected && !machine.engine.unresponsive,
      );
      if (controllable.length < 2) continue;
      const key = `${slot} ${controllable.map(({ task }) => task).sort()}`;
      seen.add(key);
      const since = this.#duplicates.get(key) ?? now;
      this.#duplicates.set(key, since);
      const waited = Math.min(Math.max(0, this.#lastDisconnected - since), DRAIN_MS);
      if (now - since > waited + ALLOWED_MS) {
        const list = controllable.map(({ task, machine }) => `${task.slice(0, 6)} on ${machine.name}`);
        this.#fail(
          `slot ${slot} has had two running tasks for ${(now - since) / 1000} s: ${list.join(", ")}`,
        );
      }
    }
    for (const key of this.#duplicates.keys()) if (!seen.has(key)) this.#duplicates.delete(key);
  }
}
