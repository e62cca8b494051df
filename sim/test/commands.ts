// Runs commands of `creel` on a simulated cluster: the real client talks to the real REST API of a manager, through memory.
import type { IncomingMessage, Server } from "node:http";
import type { Socket } from "node:net";
import { duplexPair } from "node:stream";
import type { Manager } from "@creel/manager";
import type { Clock } from "@creel/shared";
import type { RestKey } from "@creel/shared/api/rest";
import type { CallArguments, ResolvedCall } from "@creel/shared/client/calls";
import { Command } from "commander";
import { type ClusterBackend, createApi, type EngineBackend } from "../../api/src/mod.ts";
import { apiContext, noCluster } from "../../api/test/support.ts";
import type { DefineCommand } from "../../cli/src/command.ts";
import type { Context } from "../../cli/src/context.ts";
import { Client } from "../../cli/src/rest/client.ts";
import type { Machine } from "../src/machine.ts";
import { Process } from "../src/time.ts";
import type { World } from "../src/world.ts";

/** The delay until a connection to a killed daemon is closed. */
const RESET_MS = 100;

/** Stand-ins for what the simulated machines lack. */
export interface Surroundings {
  engine?: EngineBackend;
  findImages?: ClusterBackend["findImages"];
}

/** A client of the daemon on one machine. */
class SimulatedClient extends Client {
  override readonly clock: Clock;
  readonly #machine: Machine;

  constructor(machine: Machine, clock: Clock, surroundings: Surroundings) {
    const servers = new WeakMap<Manager, Promise<Server>>();
    super({ socketPath: machine.name }, {}, async () => {
      const { manager } = machine;
      if (!manager) throw new Error("no manager runs there");
      const server = await servers.getOrInsertComputed(manager, () =>
        serve(machine, manager, clock, surroundings),
      );
      const [near, far] = duplexPair();
      const watch = (): unknown =>
        machine.manager === manager ? near.destroyed || clock.after(RESET_MS, watch) : near.destroy();
      watch();
      server.emit("connection", far);
      return near as Socket;
    });
    this.clock = clock;
    this.#machine = machine;
  }

  /** Simulated containers have no logs. */
  override open<K extends RestKey>(key: K, ...request: CallArguments<K>): Promise<IncomingMessage> {
    return key.endsWith("/logs") ? Promise.reject(new Error("no logs")) : super.open(key, ...request);
  }

  /** The simulated engine cannot describe its machine. */
  override async send(request: ResolvedCall): Promise<unknown> {
    return request.path === "/info" ? { Swarm: { NodeID: this.#machine.id } } : await super.send(request);
  }
}

async function serve(
  { id }: Machine,
  manager: Manager,
  clock: Clock,
  { engine, ...cluster }: Surroundings,
): Promise<Server> {
  const context = apiContext(engine, {
    ...noCluster,
    ...cluster,
    local: () => ({ ...noCluster.local(), state: "active", id, isManager: true }),
    requireManager: async () => manager,
    view: async (options) => (options?.linearizable ? manager.linearizableView() : manager.view()),
    control: (request) => manager.control(request),
  });
  return (await createApi({ ...context, clock })).server();
}

/** Runs a command against a machine's manager, and adds what it prints to `lines`. */
export async function runCommand(
  world: World,
  machine: Machine,
  define: DefineCommand,
  args: string[],
  surroundings: Surroundings = {},
  lines: string[] = [],
): Promise<string[]> {
  const print = (line: string): void => {
    lines.push(line);
    world.trace.log("creel", line);
  };
  const program = new Command("creel").exitOverride();
  const client = new SimulatedClient(machine, new Process("client", world.time, () => 0).clock, surroundings);
  const context: Context = { client, globalOptions: { context: "default" }, program, print, warn: print };
  define(
    program,
    (action) =>
      async (...given) =>
        action(context, ...given),
  );
  await program.parseAsync(args, { from: "user" });
  return lines;
}
