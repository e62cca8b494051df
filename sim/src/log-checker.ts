import { type Action, Entry } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { RaftOptions } from "node-raft-server";
import type { Trace } from "./trace.ts";

type Opener = NonNullable<RaftOptions["open"]>;

interface KnownEntry {
  term: number;
  data: Buffer;
  machine: string;
}

/** Checks all Raft nodes: a term has at most one leader, and all nodes have the same entry at each index. */
export class LogChecker {
  readonly #trace: Trace;
  readonly #fail: (what: string) => void;
  /** The leader of each term. */
  readonly leaders = new Map<number, string>();
  readonly #entries = new Map<number, KnownEntry>();
  readonly #actions = new Map<number, Action[]>();
  readonly #roles = new Map<string, string>();
  readonly #slots = new Map<string, string>();
  /** Called once for each entry, when the first node has it. */
  onActions: (actions: Action[]) => void = () => {};

  constructor(trace: Trace, fail: (what: string) => void) {
    this.#trace = trace;
    this.#fail = fail;
  }

  /** The committed actions at `index`, if a node has received them. */
  actionsAt(index: number): Action[] | undefined {
    return this.#actions.get(index);
  }

  /** A task's service and slot, or service and node for a global service. */
  slotOf(taskId: string): string | undefined {
    return this.#slots.get(taskId);
  }

  /** Number of entries seen. */
  get entryCount(): number {
    return this.#entries.size;
  }

  /** Call when the only manager is restored from a snapshot, since terms and indexes will repeat. */
  forget(): void {
    this.leaders.clear();
    this.#entries.clear();
  }

  /** Wraps `open` so that the events of the machine's Raft node are checked. */
  observe(machine: string, open: Opener): Opener {
    return (options, sink) =>
      open(options, (events) => {
        for (const event of events) {
          if (event.kind === "status") this.role(machine, event.status.term, event.status.role);
          else if (event.kind === "entry") this.entry(machine, event.index, event.term, event.data);
          else if (event.kind === "membership")
            this.#trace.log(
              machine,
              `members at ${event.index}: ${event.voters.length} + ${event.learners.length}`,
            );
          else if (event.kind === "snapshot")
            this.#trace.log(machine, `starts with the snapshot at ${event.index}`);
        }
        sink(events);
      });
  }

  /** A node has reported its role. */
  role(machine: string, term: number, role: string): void {
    const current = `${role} of term ${term}`;
    if (role === "leader") {
      const other = this.leaders.get(term) ?? machine;
      this.leaders.set(term, other);
      if (other !== machine) this.#fail(`${machine} leads in term ${term}, but ${other} was its leader`);
    }
    if (this.#roles.get(machine) === current) return;
    this.#roles.set(machine, current);
    this.#trace.log(machine, `is ${current}`);
  }

  /** A node has received a committed entry. */
  entry(machine: string, index: number, term: number, data: Uint8Array): void {
    const known = this.#entries.get(index);
    if (!known) {
      const { actions } = Entry.decode(data);
      this.#entries.set(index, { term, data: Buffer.from(data), machine });
      this.#actions.set(index, actions);
      this.onActions(actions);
      for (const { kind } of actions) {
        if (kind?.$case !== "createTasks") continue;
        const { serviceId, tasks } = kind.value;
        for (const { id, slot, nodeId } of tasks) this.#slots.set(id, `${serviceId}/${slot || nodeId}`);
      }
      this.#trace.log(machine, `has entry ${index} of term ${term}: ${describeActions(actions)}`);
    } else if (known.term !== term || !known.data.equals(data)) {
      this.#fail(
        `entry ${index} differs: term ${known.term} on ${known.machine}, term ${term} on ${machine}`,
      );
    }
  }
}

function describeActions(actions: Action[]): string {
  return actions
    .map(({ kind }) => (kind ? `${kind.$case} ${describeSubject(kind.value)}`.trim() : "unknown"))
    .join(", ");
}

function describeSubject(value: unknown): string {
  if (typeof value === "string") return value.slice(0, 6);
  const { service, serviceId, nodeId, taskIds, tasks, updates, node } = value as Record<string, never>;
  const id = (each: unknown) => (each ? String((each as { id?: string }).id ?? each).slice(0, 6) : "");
  const list = (taskIds ?? tasks ?? updates) as unknown[] | undefined;
  return [id(service ?? serviceId ?? node ?? nodeId), list && `×${list.length}`].filter(Boolean).join(" ");
}
