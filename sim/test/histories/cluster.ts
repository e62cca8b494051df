import type { Service } from "@creel/shared/api/services";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { openCanary } from "@creel/shared/kinds/canary";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import type { Workstation } from "../../../cli/src/context.ts";
import { errorText } from "../../../cli/src/error.ts";
import type { Machine } from "../../src/machine.ts";
import { VolumeSteps } from "../../src/volume-steps.ts";
import { type Size, World } from "../../src/world.ts";
import { runCommandLine, SimulatedClient, type Surroundings } from "../commands.ts";
import { engineApi, serveStacks } from "./engine-api.ts";
import { formatStep, type Step } from "./history.ts";
import type { Observation, Outcome } from "./observation.ts";
import { Programs } from "./programs.ts";
import { Registry } from "./registry.ts";
import { Repository } from "./repository.ts";

const HEARTBEAT_MS = 5_000;
/** Longer than the delay of a restart. */
const QUIET_MS = 7_000;
/** Longer than the deadline of an update. */
const SETTLE_TIMEOUT_MS = 420_000;
/** Until the leader has marked a node as down. */
const NODE_DOWN_MS = 25_000;
const DAEMON_RESTART_MS = 15_000;
const MAX_ENTRIES_PER_SECOND = 250;
const ACTIVE_UPDATES = ["updating", "rollback_started"];

/** A simulated cluster with its users, their repository and a registry. */
export class Cluster {
  readonly world: World;
  readonly programs: Programs;
  /** A loop of the leader undoes its own changes, so the cluster never settles. */
  writesWithoutEnd = false;
  readonly #images: Surroundings;
  readonly #registry = new Registry();
  readonly #repository = new Repository();
  readonly #clients = new Map<Machine, SimulatedClient>();
  /** Until then, a crash or power cut keeps the cluster busy. */
  #disturbedUntil = 0;

  /** `images`: what the nodes have built. */
  constructor(seed: number, size: Size, images: Omit<Surroundings, "engine"> = {}) {
    this.#images = images;
    this.world = new World(seed, size, HEARTBEAT_MS);
    this.programs = new Programs(this.world, new VolumeSteps(this.world));
    for (const machine of this.world.machines) this.programs.runOn(machine);
    const { onListen } = this.world.rpc;
    this.world.rpc.onListen = (server) => {
      onListen(server);
      const machine = this.world.machine(server.process.machine);
      serveStacks(server, machine, this.#repository.homeOf(machine.name));
    };
  }

  /** Carries out a step that sends nothing to the cluster; false for the others. */
  async prepare(step: Step): Promise<boolean> {
    const [verb, argument = ""] = step.words;
    this.world.trace.log("HISTORY", formatStep(step));
    if (step.actor === "clock")
      await this.world.advance(Number.parseInt(argument, 10) * (argument.endsWith("ms") ? 1 : 1_000));
    else if (step.actor !== "registry") return this.#repository.perform(step.actor, step.words);
    else if (verb === "push") this.#registry.push(argument);
    else this.#registry.isDown = verb === "stop";
    return true;
  }

  /** Begins a step. It ends as virtual time advances. */
  async perform(step: Step): Promise<Outcome> {
    const checkout = this.#repository.checkoutOf(step.actor);
    const tags = Object.values(checkout.services).flatMap(({ image }) => image ?? []);
    const digests = Object.fromEntries(tags.map((tag) => [tag, this.#registry.digestOf(tag)]));
    const lines: string[] = [];
    const exitCode = await this.#run(step, (line) => {
      lines.push(line);
      this.world.trace.log(step.actor, line);
    });
    this.world.trace.log(step.actor, `exit code ${exitCode}`);
    return { ...step, exitCode, output: lines.join("\n"), checkout, digests };
  }

  async #run({ actor, words: [verb, ...args] }: Step, print: (line: string) => void): Promise<number> {
    const { world } = this;
    const named = world.machines.find(({ name }) => name === actor);
    if (!named && actor.startsWith("node")) return 1;
    // Alice uses the first manager, and Bob the last.
    const machine = named ?? world.machines.filter(isManager).at(actor === "alice" ? 0 : -1)!;
    if (verb === "creel") {
      const workstation = this.#repository.workstationOf(actor);
      const line = args.map((word) => word.replace(/^(--[\w-]+=)?\.\//, `$1${workstation.folder}/`));
      return await runCommandLine(line, this.#clientOf(machine), workstation, print);
    }
    if (verb === "api")
      try {
        await request(this.#clientOf(machine), args);
        return 0;
      } catch (error) {
        print(errorText(error));
        return 1;
      }
    if (verb === "crash") {
      const leader = world.machines.find(({ manager }) => manager?.leading);
      leader?.kill();
      world.time.after(DAEMON_RESTART_MS, () => leader?.start());
      this.#disturbedUntil = world.time.now + DAEMON_RESTART_MS;
    } else if (verb === "add-worker") {
      const added = world.addMachine();
      this.programs.runOn(added);
      await world.join(added);
    } else if (verb === "power-off") {
      if (named && !isManager(named)) named.powerOff();
      this.#disturbedUntil = world.time.now + NODE_DOWN_MS;
    } else if (verb === "empty") for (const each of world.machines) this.programs.empty(each, args[0] ?? "");
    else if (verb === "kill") this.#kill(args[0] ?? "");
    else if (verb === "power-on") named?.start();
    else throw new Error(`unknown step: ${verb}`);
    return 0;
  }

  /** Lets the service's first running container crash. */
  #kill(service: string): void {
    const running = this.world.machines.flatMap(({ engine }) =>
      [...engine.containers.values()]
        .filter(({ name, state }) => name.startsWith(`${service}.`) && state.status === "running")
        .map(
          ({ id }) =>
            () =>
              engine.exit(id, 1),
        ),
    );
    running[0]?.();
    this.#disturbedUntil = this.world.time.now + QUIET_MS;
  }

  /** Runs a command line against the first manager, from a project outside the repository. */
  async creel(args: string[], workstation: Workstation): Promise<Pick<Outcome, "exitCode" | "output">> {
    const lines: string[] = [];
    const client = this.#clientOf(this.world.machines.filter(isManager)[0]!);
    const exitCode = await runCommandLine(args, client, workstation, (line) => lines.push(line));
    return { exitCode, output: lines.join("\n") };
  }

  #clientOf(machine: Machine): SimulatedClient {
    return this.#clients.getOrInsertComputed(
      machine,
      () =>
        new SimulatedClient(this.world, machine, {
          ...this.#images,
          engine: engineApi(machine, this.#registry, this.programs),
        }),
    );
  }

  /** Waits until the cluster has been idle for a while, and returns its state. */
  async settle(): Promise<Observation> {
    const { world } = this;
    const began = world.time.now;
    let busyAt = began;
    const quietMs = (): number => (world.view()?.services().length === 0 ? 1_000 : QUIET_MS);
    while (world.time.now < Math.min(busyAt + quietMs(), began + SETTLE_TIMEOUT_MS) && !world.failure) {
      const entries = world.logChecker.entryCount;
      await world.advance(1_000);
      this.writesWithoutEnd = world.logChecker.entryCount > entries + MAX_ENTRIES_PER_SECOND;
      if (this.writesWithoutEnd) break;
      if (this.#isBusy()) busyAt = world.time.now;
    }
    const observed = await world.waitFor(this.#observe(busyAt < world.time.now), 60_000);
    if (!observed) throw new Error(world.failure ?? "the REST API does not respond");
    return observed;
  }

  #isBusy(): boolean {
    const { now } = this.world.time;
    const view = this.world.view();
    if (
      !view ||
      now <= this.#disturbedUntil ||
      !this.world.machines.filter(isManager).every((each) => each.connected)
    )
      return true;
    const isRecent = (at = 0): boolean => Number.isFinite(at) && at > now - 1_000;
    const open = view
      .of(DEPLOYMENTS)
      .list()
      .filter(({ state }) => state === "queued" || state === "running");
    // a canary that has its share waits for a user
    const canaries = open
      .flatMap((each) => openCanary(each) ?? [])
      .filter((each) => each.servedPercent === each.percent);
    const held = canaries.flatMap(({ services }) => services.map(({ name }) => name));
    return (
      this.programs.replicas.some(
        (each) =>
          Number.isFinite(each.listensAt) &&
          (each.isRunning() ? isRecent(each.listensAt) : isRecent(each.stoppedAt)),
      ) ||
      view.cluster().rebalance !== undefined ||
      view
        .services()
        .some(
          ({ spec, updateStatus }) =>
            ACTIVE_UPDATES.includes(updateStatus?.state ?? "") && !held.includes(spec.name),
        ) ||
      open.length > canaries.length
    );
  }

  async #observe(isSettled: boolean): Promise<Observation> {
    const { machines, time } = this.world;
    const client = this.#clientOf(machines[0]!);
    const [services, nodes, networks, secrets, configs, deployments] = await Promise.all([
      client.call("GET /services"),
      client.call("GET /nodes"),
      client.call("GET /networks"),
      client.call("GET /secrets"),
      client.call("GET /configs"),
      client.call("GET /creel/deployments"),
    ]);
    const replicas = this.programs.replicas.filter((each) => each.isRunning());
    return {
      at: time.now,
      isSettled,
      services: new Map(
        services.map((service) => {
          const running = replicas.filter((each) => each.service === service.Spec.Name);
          const serving = running.filter(({ listensAt }) => listensAt <= time.now);
          return [service.Spec.Name, { ...service, running, serving }];
        }),
      ),
      nodes,
      objects: {
        network: new Map(networks.map(({ Name, Id }) => [Name, Id])),
        secret: new Map(secrets.map(({ Spec, ID }) => [Spec.Name, ID])),
        config: new Map(configs.map(({ Spec, ID }) => [Spec.Name, ID])),
      },
      deployments,
      volumes: machines.flatMap((machine) =>
        [...machine.engine.volumes.keys()].map((name) => ({
          node: machine.name,
          name,
          writes: this.programs.contentOf(machine, name),
        })),
      ),
    };
  }

  [Symbol.dispose](): void {
    this.world.end();
    this.#repository[Symbol.dispose]();
  }
}

const isManager = ({ role }: Machine): boolean => role === NodeRole.NODE_ROLE_MANAGER;

/** Creates a secret or config, or reads a service and writes it back as a client of an API version does. */
async function request(client: SimulatedClient, [kind, verb, name, version]: string[]): Promise<unknown> {
  if (verb === "create")
    return await client.send({
      method: "POST",
      path: `/${kind}s/create`,
      body: { Name: name, Data: "eA==" },
    });
  const path = `/${version}/services/${name}`;
  const { Spec, Version } = (await client.sendVersioned("GET", path)) as Service;
  return await client.sendVersioned("POST", `${path}/update?version=${Version.Index}`, Spec);
}
