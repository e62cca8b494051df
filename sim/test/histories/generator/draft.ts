import { type Random, seededRandom } from "@creel/shared";

/** A choice and how likely it is, relative to the others. */
export type Weighted = [weight: number, add: (draft: Draft) => void];

/** A history that is being written. It assumes that each step succeeds; if one does not, later ones are refused. */
export class Draft {
  readonly lines: string[] = [];
  readonly managers: number;
  /** The services that `service create` has made. */
  readonly services = new Set<string>();
  /** The services in the compose file. */
  readonly keys = new Set<string>();
  workers: number;
  /** The memory of the first nodes, in GB. */
  readonly memory: number[];
  readonly #random: Random;
  #serial = 0;

  constructor(seed: number, managers: number) {
    this.#random = seededRandom(seed);
    this.managers = managers;
    this.workers = managers > 1 ? this.int(0, 1) : this.int(1, 3);
    const sizes = seededRandom(seed + 1);
    this.memory = Array.from({ length: managers + this.workers }, () => 4 + 2 * Math.floor(sizes.next() * 4));
    this.add(`cluster: managers=${managers} workers=${this.workers} memory=${this.memory} seed=${seed}`);
  }

  add(...lines: string[]): void {
    for (const line of lines) this.lines.push(line.replace(/ +/g, " ").trim());
  }

  /** Adds a command of either user. */
  creel(command: string): void {
    this.add(`${this.user()}: creel ${command}`);
  }

  user(): string {
    return this.pick("alice", "bob");
  }

  node(): string {
    return `node${this.int(1, this.managers + this.workers)}`;
  }

  /** A number that the history has not used yet. */
  serial(): number {
    return ++this.#serial;
  }

  int(low: number, high: number): number {
    return low + Math.floor(this.#random.next() * (high - low + 1));
  }

  chance(probability: number): boolean {
    return this.#random.next() < probability;
  }

  pick<T>(...choices: T[]): T {
    return choices[this.int(0, choices.length - 1)]!;
  }

  /** Each of the words with this probability. */
  some(probability: number, ...words: string[]): string {
    return words.filter(() => this.chance(probability)).join(" ");
  }

  draw(choices: Weighted[]): void {
    this.pick(...choices.flatMap(([weight, add]) => Array.from({ length: weight }, () => add)))(this);
  }

  goodImage(): string {
    return `${this.chance(0.15) ? "late" : "app"}:${this.serial()}`;
  }

  badImage(): string {
    return `${this.pick("absent", "absent", "broken", "broken", "deaf")}:${this.serial()}`;
  }

  /** A constraint on the zone, which some nodes may not meet. */
  constraint(): string {
    return `node.labels.zone${this.pick("==a", "!=a", "!=b", "!=b")}`;
  }
}
