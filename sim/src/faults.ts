import { nodeAddress } from "@creel/manager";
import type { Machine } from "./machine.ts";
import type { World } from "./world.ts";

/** A fault and its repair. */
interface Fault {
  description: string;
  begin(): void;
  end(): void;
}

/** Injects random faults, and repairs each after a while. */
export class Faults {
  /** The possible clock offsets in ms, in either direction. */
  clockSteps = [3_000, 45_000, 2 * 3_600_000];
  /** Maximum time between two faults. */
  maxPauseMs = 12_000;
  readonly #world: World;
  readonly #active = new Set<Fault>();
  #running = false;

  constructor(world: World) {
    this.#world = world;
  }

  start(): void {
    this.#running = true;
    this.#next();
  }

  /** Repairs all active faults and stops injecting new ones. */
  stop(): void {
    this.#running = false;
    for (const fault of [...this.#active]) this.#end(fault);
  }

  /**
   * A node that has moved while all managers that it knows were replaced cannot find the cluster, nor can the cluster find it.
   * For this case alone, the manual has the operator name a manager.
   */
  reconnectLostNodes(): void {
    const [view, managers] = [this.#world.view(), this.#world.managers()];
    for (const machine of this.#world.machines) {
      const node = view?.node(machine.id);
      if (!node || !managers[0] || nodeAddress(node) === machine.addr) continue;
      if (managers.some(({ addr }) => machine.knowsManager(addr))) continue;
      this.#world.trace.log("user", `on ${machine.name}: node set-address --manager ${managers[0].addr}`);
      machine.nameManager(managers[0].addr);
    }
  }

  /** Makes the machine unavailable for `ms`, with a random kind of fault. */
  strike(machine: Machine, ms: number): void {
    const others = this.#world.machines.filter((other) => other !== machine).map(({ name }) => name);
    const pairs = others.flatMap((name): [string, string][] => [
      [machine.name, name],
      [name, machine.name],
    ]);
    const fault = this.#world.pick([
      () => this.#block(`${machine.name} is cut off`, pairs),
      () => this.#isolate(machine),
      () => this.#stopMachine(machine),
      () => this.#stopMachine(machine),
      () => this.#stopEngine(machine),
    ])();
    if (fault) this.#begin(fault, ms);
  }

  /** The machine's data root turns read-only or unreadable for a while. Its Raft log is not affected. */
  failDisk({ name, engine }: Machine, ms: number): void {
    const condition = this.#world.chance(0.7) ? "read-only" : "failed";
    const fault: Fault = {
      description: `${name}'s disk is ${condition}`,
      begin: () => {
        engine.diskCondition = condition;
      },
      end: () => {
        engine.diskCondition = "ok";
      },
    };
    this.#begin(fault, ms);
  }

  /** The daemon or the engine fails on a machine that keeps running. */
  failProgram(machine: Machine, ms: number): void {
    const fault = this.#world.chance(0.7) ? this.#stopMachine(machine, false) : this.#stopEngine(machine);
    if (fault) this.#begin(fault, ms);
  }

  shutDown(machine: Machine, ms: number): void {
    const fault = this.#reboot(machine);
    if (fault) this.#begin(fault, ms);
  }

  #next(): void {
    const { time, random } = this.#world;
    time.after(random.next() * this.maxPauseMs, () => {
      if (!this.#running) return;
      const fault = this.#randomFault();
      if (fault) this.#begin(fault, 500 + random.next() ** 2 * 40_000);
      this.#next();
    });
  }

  #begin(fault: Fault, ms: number): void {
    this.#world.trace.log("FAULT", `${fault.description}, for ${(ms / 1000).toFixed(1)} s`);
    this.#world.coverage.record("faults");
    this.#active.add(fault);
    fault.begin();
    this.#world.time.after(ms, () => this.#end(fault));
  }

  #end(fault: Fault): void {
    if (!this.#active.delete(fault)) return;
    this.#world.trace.log("FAULT", `repaired: ${fault.description}`);
    fault.end();
  }

  #randomFault(): Fault | undefined {
    const world = this.#world;
    const machine = world.chance(0.6) ? world.pick(world.managers()) : world.pick(world.machines);
    if (!machine) return undefined;
    const kinds = [
      () => this.#stopMachine(machine),
      () => this.#stopMachine(machine),
      () => this.#isolate(machine),
      () => this.#isolate(machine),
      () => this.#reboot(machine),
      () => this.#stepClock(machine),
      () => this.#partition(),
      () => this.#breakLinkOfLeader(machine),
      () => this.#closeOverlay(machine),
      () => this.#changeAddress(machine),
      () => this.#packetLoss(),
      () => this.#impairDisk(machine),
      () => this.#stopEngine(machine),
      () => this.#exitContainers(machine),
      () => this.#restartEngine(world.pick(world.machines)),
      () => this.#disturbByHand(world.pick(world.machines)),
    ];
    return world.pick(kinds)();
  }

  #stopMachine(machine: Machine, mayLosePower = true): Fault | undefined {
    if (!machine.isRunning) return undefined;
    const power = mayLosePower && this.#world.chance(0.5);
    return {
      description: `${machine.name} ${power ? "has no power" : "has no running daemon"}`,
      begin: () => (power ? machine.powerOff() : machine.kill()),
      end: () => machine.start(),
    };
  }

  #reboot(machine: Machine): Fault | undefined {
    if (!machine.connected) return undefined;
    return {
      description: `${machine.name} reboots in order`,
      begin: () => void machine.shutDown(),
      end: () => {
        machine.powerOff();
        machine.start();
      },
    };
  }

  #stepClock(machine: Machine): Fault {
    const ms = this.#world.pick([-1, 1]) * this.#world.pick(this.clockSteps);
    return {
      description: `${machine.name}'s clock is off by ${ms} ms`,
      begin: () => {
        machine.skew += ms;
      },
      end: () => {
        machine.skew -= ms;
      },
    };
  }

  /** Drops packets between a machine and all or some others, in one or both directions. */
  #isolate(machine: Machine): Fault {
    const world = this.#world;
    const others = world.machines.filter((other) => other !== machine);
    const peers = world.chance(0.5) ? others : others.filter(() => world.chance(0.4));
    const direction = world.pick(["both", "out", "in"]);
    const pairs = peers.flatMap(({ name }) => [
      ...(direction === "in" ? [] : [[machine.name, name]]),
      ...(direction === "out" ? [] : [[name, machine.name]]),
    ]) as [string, string][];
    const relation = { both: "is isolated from", out: "cannot send to", in: "cannot receive from" }[
      direction
    ];
    const names =
      peers.length === others.length ? "all" : peers.map(({ name }) => name).join(", ") || "nobody";
    return this.#block(`${machine.name} ${relation} ${names}`, pairs);
  }

  /** Drops the packets between the leader and one other machine, in one direction. */
  #breakLinkOfLeader(machine: Machine): Fault | undefined {
    const leader = this.#world.machines.find(({ manager }) => manager?.leading);
    if (!leader || leader === machine) return undefined;
    const [from, to] = this.#world.chance(0.5) ? [leader.name, machine.name] : [machine.name, leader.name];
    return this.#block(`${from} cannot send to ${to}`, [[from, to]]);
  }

  #closeOverlay({ name }: Machine): Fault {
    const { network } = this.#world;
    return {
      description: `${name}'s firewall drops the packets of overlay networks`,
      begin: () => network.setOverlayClosed(name, true),
      end: () => network.setOverlayClosed(name, false),
    };
  }

  /** Only once the last address change has propagated: two machines that have both moved cannot find each other. */
  #changeAddress(machine: Machine): Fault | undefined {
    const view = this.#world.view();
    const isKnown = ({ id, addr, connected }: Machine) => {
      const node = view?.node(id);
      return connected && node !== undefined && nodeAddress(node) === addr;
    };
    if (machine.manager && this.#world.managers().length === 1) return undefined;
    if (this.#active.size > 0 || !this.#world.machines.every(isKnown)) return undefined;
    return {
      description: `${machine.name} boots with another address`,
      begin: () => {
        machine.powerOff();
        machine.changeAddress();
      },
      end: () => machine.start(),
    };
  }

  /** Splits the machines into two groups that cannot reach each other. */
  #partition(): Fault {
    const world = this.#world;
    const group = world.machines.filter(() => world.chance(0.5));
    const rest = world.machines.filter((machine) => !group.includes(machine));
    const pairs = group.flatMap((a) =>
      rest.flatMap((b): [string, string][] => [
        [a.name, b.name],
        [b.name, a.name],
      ]),
    );
    return this.#block(
      `the network is partitioned: ${group.map(({ name }) => name).join(", ")} and the others`,
      pairs,
    );
  }

  #block(description: string, pairs: [string, string][]): Fault {
    const { network } = this.#world;
    return {
      description,
      begin: () => {
        for (const [from, to] of pairs) network.block(from, to);
      },
      end: () => {
        for (const [from, to] of pairs) network.unblock(from, to);
      },
    };
  }

  #packetLoss(): Fault {
    const { network, random } = this.#world;
    const loss = random.next() * 0.4;
    const duplication = random.next() * 0.3;
    const maxDelayMs = this.#world.pick([20, 200, 1_000]);
    const percent = (part: number) => `${Math.round(part * 100)} %`;
    return {
      description: `packet loss (${percent(loss)}), duplication (${percent(duplication)}), delays of up to ${maxDelayMs} ms`,
      begin: () => network.impair({ loss, duplication, maxDelayMs }),
      end: () => network.reset(),
    };
  }

  #impairDisk({ name, disk }: Machine): Fault {
    if (this.#world.chance(0.4)) {
      return {
        description: `${name}'s disk is full`,
        begin: () => disk.setFree(0),
        end: () => disk.setFree(undefined),
      };
    }
    const normal = disk.syncMs;
    const ms = this.#world.pick([100, 800, 4_000]);
    return {
      description: `${name}'s disk takes up to ${ms} ms to sync`,
      begin: () => {
        disk.syncMs = () => ms * this.#world.random.next();
      },
      end: () => {
        disk.syncMs = normal;
      },
    };
  }

  #stopEngine({ name, engine }: Machine): Fault {
    return {
      description: `${name}'s engine does not respond`,
      begin: () => {
        engine.unresponsive = true;
      },
      end: () => {
        engine.unresponsive = false;
      },
    };
  }

  #restartEngine({ name, engine }: Machine): Fault {
    return { description: `${name}'s engine restarts`, begin: () => engine.restart(), end: () => {} };
  }

  /** A user restarts containers of tasks, and mounts the volumes of other machines, which creates empty ones. */
  #disturbByHand(machine: Machine): Fault {
    const world = this.#world;
    const { name, engine } = machine;
    return {
      description: `a user restarts containers and creates volumes on ${name}`,
      begin: () => {
        for (const { id } of world.view()?.volumes() ?? []) engine.createVolume(id);
        if (!machine.connected || engine.unresponsive) return;
        for (const id of [...engine.containers.keys()]) if (world.chance(0.5)) engine.restartContainer(id);
      },
      end: () => {},
    };
  }

  /** Makes some of the machine's containers exit. */
  #exitContainers({ name, engine }: Machine): Fault {
    const world = this.#world;
    return {
      description: `containers on ${name} exit`,
      begin: () => {
        for (const id of [...engine.containers.keys()])
          if (world.chance(0.5)) engine.exit(id, world.randomInt(0, 1));
      },
      end: () => {},
    };
  }
}
