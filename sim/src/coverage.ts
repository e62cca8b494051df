// The events that each workload must exercise. They are counted, because its checks also pass if none occurs.

/** By workload: service and node commands, stack deployments, database failovers, or disk rewinds. */
const SUBJECTS = {
  commands: ["faults", "commands acknowledged under faults"],
  releases: ["faults", "good releases completed under faults", "bad releases stopped under faults"],
  failover: ["faults", "automatic failovers from a lost node", "failovers without loss"],
  snapshots: ["rewinds", "rewinds that were reported", "rewinds that were settled"],
} as const;

export type Workload = keyof typeof SUBJECTS;
export type Subject = (typeof SUBJECTS)[Workload][number];

/** Counts how often simulations have reached each subject. */
export class Coverage {
  readonly #counts = new Map<Subject, number>();

  record(subject: Subject, count = 1): void {
    this.#counts.set(subject, this.#count(subject) + count);
  }

  add(other: Coverage): void {
    for (const [subject, count] of other.#counts) this.record(subject, count);
  }

  /** Such as "12 faults, 3 failovers without loss". */
  summary(workload: Workload): string {
    return SUBJECTS[workload].map((subject) => `${this.#count(subject)} ${subject}`).join(", ");
  }

  /** The workload's subjects that were never reached. */
  missing(workload: Workload): Subject[] {
    return SUBJECTS[workload].filter((subject) => this.#count(subject) === 0);
  }

  #count(subject: Subject): number {
    return this.#counts.get(subject) ?? 0;
  }
}
