import type { Manager, StoreView } from "@creel/manager";
import { isCreelError } from "@creel/shared";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import {
  Availability,
  type Node,
  NodeRole,
  NodeState,
  type Service,
  ServiceSpec,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import type { AcknowledgedChanges } from "./checks/acknowledged-changes.ts";
import type { World } from "./world.ts";

const MAX_SERVICES = 5;
const MAX_REPLICAS = 4;
/** The name prefix of services with a volume, which never request two tasks at once. */
const DATABASE = "db";
/** Maximum time between two commands. */
const MAX_PAUSE_MS = 8_000;

type Kind = NonNullable<ControlRequest["kind"]>;

/** A command, with its description for the trace. */
interface Command {
  description: string;
  kind: Kind;
}

/** Sends random commands to random managers. */
export class Users {
  readonly #world: World;
  readonly #acknowledged: AcknowledgedChanges;
  #running = false;
  #created = 0;

  constructor(world: World, acknowledged: AcknowledgedChanges) {
    this.#world = world;
    this.#acknowledged = acknowledged;
  }

  start(): void {
    this.#running = true;
    this.#next();
  }

  stop(): void {
    this.#running = false;
  }

  /** Makes all nodes active, so that all tasks can be scheduled. */
  async activateAllNodes(): Promise<void> {
    for (;;) {
      const manager = this.#world.leader();
      const inactive = manager
        ?.view()
        .nodes()
        .find(({ spec }) => spec?.availability !== Availability.AVAILABILITY_ACTIVE);
      if (manager && !inactive) return;
      if (manager)
        await this.#send("the leader", manager, setAvailability(inactive!, Availability.AVAILABILITY_ACTIVE));
      await new Promise<void>((resolve) => this.#world.time.after(500, resolve));
    }
  }

  #next(): void {
    this.#world.time.after(this.#world.random.next() * MAX_PAUSE_MS, () => {
      if (!this.#running) return;
      this.#sendRandomCommand();
      this.#next();
    });
  }

  #sendRandomCommand(): void {
    const managers = this.#world.managers();
    if (managers.length === 0) return;
    const machine = this.#world.pick(managers);
    const manager = machine.manager!;
    const command = this.#randomCommand(manager.view());
    if (command) void this.#send(machine.name, manager, command);
  }

  async #send(where: string, manager: Manager, { description, kind }: Command): Promise<void> {
    const { trace } = this.#world;
    const request: ControlRequest = { kind };
    trace.log("user", `to ${where}: ${description}`);
    this.#acknowledged.onRequest(request);
    try {
      const reply = await manager.control(request);
      trace.log("user", `from ${where}: ${description}: done at ${reply.index}`);
      this.#acknowledged.onReply(request, reply);
      await this.#checkRead(reply.index);
    } catch (error) {
      if (!isCreelError(error)) throw error;
      trace.log("user", `from ${where}: ${description}: ${error.code}`);
      if (error.code === "internal") this.#world.fail(`${description}: ${error.message}`);
    }
  }

  /** Checks that every manager's linearizable reads contain the acknowledged change. */
  async #checkRead(index: number): Promise<void> {
    const managers = this.#world.managers();
    if (managers.length === 0) return;
    const machine = this.#world.pick(managers);
    const view = await machine.manager!.linearizableView();
    if (view.index < index)
      this.#world.fail(
        `a linearizable read on ${machine.name} returned index ${view.index} after ${index} was acknowledged`,
      );
  }

  #randomCommand(view: StoreView): Command | undefined {
    const services = view.services();
    const roll = this.#world.random.next();
    if (services.length === 0 || (roll < 0.15 && services.length < MAX_SERVICES)) return this.#create();
    if (roll < 0.25) return this.#createDatabase();
    const service = this.#world.pick(services);
    const name = service.spec.name;
    if (roll < 0.42) return this.#scale(service);
    if (roll < 0.6) return this.#update(service);
    if (roll < 0.65)
      return { description: `roll ${name} back`, kind: this.#change(service, service.spec, true) };
    if (roll < 0.7)
      return { description: `remove ${name}`, kind: { $case: "removeService", value: service.id } };
    return roll < 0.9 ? this.#availability(view) : this.#role(view);
  }

  #create(): Command {
    const world = this.#world;
    const name = `web${++this.#created}`;
    const global = world.chance(0.15);
    const replicas = world.randomInt(1, MAX_REPLICAS);
    const image = this.#image();
    const job = image.startsWith("job") && !global && world.chance(0.5);
    const spec = ServiceSpec.fromPartial({
      name,
      mode: global
        ? { $case: "global", value: {} }
        : job
          ? { $case: "replicatedJob", value: { maxConcurrent: 2, totalCompletions: replicas } }
          : { $case: "replicated", value: { replicas } },
      task: { container: { image, stopGracePeriod: 5_000 }, restart: this.#restart(image) },
      ...(job ? {} : { update: this.#updateConfig(), rollback: this.#updateConfig() }),
      endpoint: world.chance(0.4) ? { ports: [{ protocol: "tcp", targetPort: 80 }] } : {},
    });
    return {
      description: `create ${name}, ${global ? "on each node" : `${replicas} ${job ? "completions" : "replicas"}`}, of ${image}`,
      kind: { $case: "createService", value: { spec } },
    };
  }

  /** There are few names, so that a database is often created again after its removal. */
  #createDatabase(): Command {
    const name = `${DATABASE}${this.#world.randomInt(1, 2)}`;
    const image = `slow:${this.#world.randomInt(1, 9)}`;
    const mounts = [{ type: "volume", source: `${name}-data`, target: "/data" }];
    const spec = ServiceSpec.fromPartial({
      name,
      mode: { $case: "replicated", value: { replicas: 1 } },
      task: { container: { image, mounts, stopGracePeriod: 5_000 }, restart: this.#restart(image) },
      endpoint: { ports: [{ protocol: "tcp", targetPort: 80 }] },
    });
    return { description: `create ${name} with a volume`, kind: { $case: "createService", value: { spec } } };
  }

  #image(): string {
    const kind = this.#world.pick([
      "web",
      "web",
      "web",
      "web",
      "web",
      "slow",
      "slow",
      "broken",
      "job",
      "absent",
    ]);
    return `${kind}:${this.#world.randomInt(1, 9)}`;
  }

  /** Tasks that cannot keep running have a limited number of restarts. */
  #restart(image: string) {
    const delay = this.#world.pick([500, 2_000, 5_000]);
    return { delay, delaySet: true, maxAttempts: /^(web|slow)/.test(image) ? 0 : 2 };
  }

  #updateConfig() {
    const world = this.#world;
    return {
      parallelism: world.randomInt(0, 2),
      delay: world.randomInt(0, 2) * 500,
      monitor: world.randomInt(1, 3) * 1_000,
      failureAction: world.pick(["pause", "continue", "rollback"]),
      maxFailureRatio: world.pick([0, 0.5]),
      order: world.pick(["stop-first", "start-first"]),
    };
  }

  #scale(service: Service): Command | undefined {
    const spec = service.spec;
    if (spec.mode?.$case !== "replicated") return undefined;
    const replicas = this.#world.randomInt(0, spec.name.startsWith(DATABASE) ? 1 : MAX_REPLICAS);
    const kind = this.#change(service, { ...spec, mode: { $case: "replicated", value: { replicas } } });
    return { description: `scale ${spec.name} to ${replicas}`, kind };
  }

  #update(service: Service): Command {
    const spec = service.spec;
    const image = this.#image();
    const container = { ...spec.task.container, image };
    const forced = this.#world.chance(0.3) ? spec.task.forceUpdate + 1 : spec.task.forceUpdate;
    const restart = ServiceSpec.fromPartial({ task: { restart: this.#restart(image) } }).task.restart;
    const task = { ...spec.task, container, restart, forceUpdate: forced };
    const update = ServiceSpec.fromPartial({ update: this.#updateConfig() }).update!;
    if (spec.name.startsWith(DATABASE)) update.order = "stop-first";
    return {
      description: `update ${spec.name} to ${image}`,
      kind: this.#change(service, { ...spec, task, update }),
    };
  }

  #change(service: Service, spec: ServiceSpec, rollback = false): Kind {
    const { id, meta } = service;
    const value = { id, version: meta!.version, spec: rollback ? undefined : copySpec(spec), rollback };
    return { $case: "updateService", value };
  }

  #availability(view: StoreView): Command {
    const node = this.#world.pick(view.nodes());
    const { AVAILABILITY_ACTIVE, AVAILABILITY_DRAIN, AVAILABILITY_PAUSE } = Availability;
    const inactive = view.nodes().filter(({ spec }) => spec?.availability !== AVAILABILITY_ACTIVE).length;
    const choice = [AVAILABILITY_ACTIVE, AVAILABILITY_DRAIN, AVAILABILITY_PAUSE];
    const tooFew = inactive * 2 >= view.nodes().length;
    return setAvailability(node, tooFew ? AVAILABILITY_ACTIVE : this.#world.pick(choice));
  }

  #role(view: StoreView): Command {
    const { NODE_ROLE_MANAGER: manager, NODE_ROLE_WORKER: worker } = NodeRole;
    const managers = view.nodes().filter(({ spec }) => spec?.role === manager);
    const demote = managers.length > 3 && this.#world.chance(0.6);
    const leader = managers.find(({ id }) => id === this.#world.leader()?.nodeId);
    if (leader && managers.length > 1 && this.#world.chance(0.4))
      return {
        description: `demote the leader, ${leader.description?.hostname}`,
        kind: nodeChange(leader, { role: worker }),
      };
    const ready = view.nodes().filter(({ status }) => status?.state === NodeState.NODE_STATE_READY);
    const node = this.#world.pick(demote ? managers : ready.length > 0 ? ready : view.nodes());
    const role = demote || managers.length >= 5 ? worker : manager;
    const description = `${role === manager ? "promote" : "demote"} ${node.description?.hostname}`;
    return { description, kind: nodeChange(node, { role }) };
  }
}

function setAvailability(node: Node, availability: Availability): Command {
  const [word] = Object.entries(Availability).find(([, value]) => value === availability)!;
  const description = `${word.slice("AVAILABILITY_".length).toLowerCase()} ${node.description?.hostname}`;
  return { description, kind: nodeChange(node, { availability }) };
}

function nodeChange(node: Node, change: Partial<NonNullable<Node["spec"]>>): Kind {
  const value = { id: node.id, version: node.meta!.version, spec: { ...node.spec, ...change } };
  return { $case: "updateNode", value };
}

/** Copies a spec: the store's objects are frozen. */
function copySpec(spec: ServiceSpec): ServiceSpec {
  return ServiceSpec.decode(ServiceSpec.encode(spec).finish());
}
