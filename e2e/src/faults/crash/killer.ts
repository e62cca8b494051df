import type { Lab } from "../../../../tools/src/lab/lab.ts";
import type { Random } from "../../random.ts";
import { containerOf, type Program, type ProgramKind, programsOf } from "./programs.ts";

/** Kills programs of one host, and records the containers that this may have stopped. */
export class Killer {
  /** Number of killed programs. */
  readonly kills: Record<ProgramKind, number> = { creeld: 0, engine: 0, shim: 0 };
  /** Containers that may have ended because their shim was killed. */
  readonly orphans = new Set<string>();
  readonly #lab: Lab;
  readonly #node: string;
  readonly #random: Random;

  constructor(lab: Lab, node: string, random: Random) {
    this.#lab = lab;
    this.#node = node;
    this.#random = random;
  }

  /** Kills a random program of this kind; false if none runs. */
  kill(kind: ProgramKind): boolean {
    const running = programsOf(this.#lab, this.#node).filter((program) => program.kind === kind);
    const program: Program | undefined = running[this.#random(Math.max(running.length, 1))];
    if (program === undefined) return false;
    // recorded before the kill, so that an effect is never seen without its cause
    if (program.container !== undefined) this.orphans.add(program.container);
    this.kills[kind]++;
    try {
      if (kind === "shim") this.#freeze(program.pid);
      process.kill(program.pid, "SIGKILL");
    } catch {
      return false;
    }
    return true;
  }

  /** Stops the shim and checks its container again: a new shim may have been assigned one since it was listed. */
  #freeze(pid: number): void {
    process.kill(pid, "SIGSTOP");
    try {
      const container = containerOf(String(pid));
      if (container !== undefined) this.orphans.add(container);
    } catch {
      // it has exited, or has closed a file at this moment
    }
  }
}
