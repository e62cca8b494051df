import type { Millis } from "@creel/shared";
import { type NodeLoadServer, NodeLoadService, type TaskLoad } from "@creel/shared/gen/cluster/v1/load.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type NodeActivityServer,
  NodeActivityService,
  ServiceActivity,
} from "@creel/shared/gen/cluster/v1/sleep.ts";
import type { Machine } from "./machine.ts";
import type { SimulatedServer } from "./rpc.ts";
import type { World } from "./world.ts";

const STEP_MS = 250;
/** The load that one replica handles, by metric. A task cannot use more than one core. */
export const FOR_ONE_REPLICA = { requests: 10, cores: 0.5, reported: 100 };

/** Puts the same load on all services, and serves the machines' load metrics. Create it before the machines start. */
export class SimulatedLoad {
  /** How many replicas the load needs at time `now`. */
  need: (now: Millis) => number = () => 0;
  /** The machines that do not report metrics. */
  readonly silent = new Set<Machine>();
  readonly #world: World;
  /** The total duration of requests on one machine, and the CPU seconds of each task. */
  #busy = 0;
  readonly #seconds = new Map<string, number>();

  constructor(world: World) {
    this.#world = world;
    for (const machine of world.machines) machine.onServe = (server) => this.#serve(machine, server);
    this.#step();
  }

  #step(): void {
    const { machines, time } = this.#world;
    const need = this.need(time.now);
    this.#busy += (STEP_MS * need * FOR_ONE_REPLICA.requests) / machines.length;
    const labels = machines
      .flatMap(({ engine }) => [...engine.containers.values()])
      .flatMap(({ state, spec }) => (state.status === "running" ? [spec.labels] : []));
    for (const tasks of Map.groupBy(labels, (each) => each["com.docker.swarm.service.id"]).values()) {
      const cores = Math.min(1, (need * FOR_ONE_REPLICA.cores) / tasks.length);
      for (const { "com.docker.swarm.task.id": id = "" } of tasks)
        this.#seconds.set(id, (this.#seconds.get(id) ?? 0) + (cores * STEP_MS) / 1000);
    }
    time.after(STEP_MS, () => this.#step());
  }

  #serve(machine: Machine, server: SimulatedServer): void {
    const { machines, time } = this.#world;
    const isAnswering = (): boolean => !this.silent.has(machine);
    const taskLoad = (id: string): TaskLoad => ({
      cpu: { seconds: this.#seconds.get(id) ?? 0, readAt: time.now - (time.now % STEP_MS) },
      metric: this.need(time.now) * FOR_ONE_REPLICA.reported,
      obstacle: "",
    });
    const load: NodeLoadServer = {
      measure: ({ request }, done) => {
        const tasks = request.tasks.map(({ taskId }) => [taskId, taskLoad(taskId)]);
        if (isAnswering()) done(null, { tasks: Object.fromEntries(tasks) });
      },
      record: (_, done) => done(null, {}),
      history: (_, done) => done(null, { columns: {} }),
    };
    const activity: NodeActivityServer = {
      report: ({ request }, done) => {
        const inFlight = Math.round((this.need(time.now) * FOR_ONE_REPLICA.requests) / machines.length);
        const counts = ServiceActivity.fromPartial({ inFlight, busy: this.#busy });
        const services = Object.fromEntries(request.serviceIds.map((id) => [id, counts]));
        if (isAnswering()) done(null, { services, isComplete: true });
      },
      // no service sleeps
      awaitDemand: () => {},
    };
    const managers = [NodeRole.NODE_ROLE_MANAGER];
    server.add(NodeLoadService, load, { measure: managers, record: managers, history: managers });
    server.add(NodeActivityService, activity, { report: managers, awaitDemand: managers });
  }
}
