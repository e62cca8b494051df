import { type Clock, sleep } from "@creel/shared";
import {
  type NativeDisk,
  type NativeEvent,
  type NativeRaft,
  type NodeOpener,
  openStepped,
  type SteppedRaft,
} from "../native.ts";
import type { MemoryDisk } from "./disk.ts";

const COMMANDS = [
  "tick",
  "heartbeat",
  "propose",
  "change",
  "readIndex",
  "transferLeader",
  "campaign",
  "receive",
  "unreachable",
  "snapshotSent",
  "consumed",
  "snapshot",
  "stop",
] as const satisfies (keyof NativeRaft)[];

/**
 * The option `open` of `openRaft` for deterministic simulations: the node runs on the caller's thread, with an in-memory disk
 * whose syncs take time on `clock`.
 */
export function steppedOpener(disk: MemoryDisk, clock: Clock): NodeOpener {
  return async (options, sink) => {
    const stepper = new Stepper(await openStepped(options, disk.native), disk, clock, sink);
    return stepper.commands();
  };
}

/** Runs a node like its thread would: commands that arrive during a sync are executed together afterwards. */
class Stepper {
  readonly #node: SteppedRaft;
  readonly #disk: MemoryDisk;
  readonly #native: NativeDisk;
  readonly #clock: Clock;
  readonly #sink: (events: NativeEvent[]) => void;
  #running = false;
  #hasCommands = false;

  constructor(node: SteppedRaft, disk: MemoryDisk, clock: Clock, sink: (events: NativeEvent[]) => void) {
    this.#node = node;
    this.#disk = disk;
    this.#native = disk.native;
    this.#clock = clock;
    this.#sink = sink;
  }

  commands(): NativeRaft {
    const commands: Record<string, unknown> = { release: () => this.#node.release() };
    for (const name of COMMANDS) {
      const command = this.#node[name].bind(this.#node) as (...args: unknown[]) => unknown;
      commands[name] = (...args: unknown[]) => {
        const result = command(...args);
        this.#wake();
        return result;
      };
    }
    this.#wake();
    return commands as unknown as NativeRaft;
  }

  #wake(): void {
    this.#hasCommands = true;
    if (this.#running) return;
    this.#running = true;
    queueMicrotask(() => void this.#run());
  }

  async #run(): Promise<void> {
    while (this.#hasCommands) {
      this.#hasCommands = false;
      let settled = 0;
      for (const { events, syncs } of this.#node.run()) {
        if (syncs > settled) await this.#sync(syncs - settled);
        settled = syncs;
        if (events.length > 0) this.#sink(events);
      }
      const rest = this.#native.syncing();
      if (rest > 0) await this.#sync(rest);
    }
    this.#running = false;
  }

  async #sync(writes: number): Promise<void> {
    const ms = this.#disk.syncMs();
    await sleep(this.#clock, ms);
    this.#native.settle(writes);
    this.#sink([{ kind: "wrote", ms }]);
  }
}
