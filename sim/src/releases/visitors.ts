import { Outcome } from "@creel/shared/gen/cluster/v1/probation.ts";
import { answerOf } from "../proxy.ts";
import type { World } from "../world.ts";

const PAUSE_MS = 100;

/** Sends steady requests for a service to random machines, each of which routes them by its own table. */
export class Visitors {
  requests = 0;
  failed = 0;
  readonly #world: World;
  readonly #serviceId: string;

  constructor(world: World, serviceId: string) {
    this.#world = world;
    this.#serviceId = serviceId;
    this.#next();
  }

  #next(): void {
    this.#world.time.after(PAUSE_MS, () => {
      this.requests++;
      if (!this.#visit()) this.failed++;
      this.#next();
    });
  }

  /** Like the real proxy, retries on another task if one refuses the connection, or one on probation fails. */
  #visit(): boolean {
    const world = this.#world;
    const { proxy } = world.pick(world.machines);
    const backends = proxy?.backendsOf(this.#serviceId);
    if (!backends) return false;
    let needsProven = false;
    const first = world.randomInt(0, backends.tasks.length - 1);
    for (const { id, nodeId, onProbation } of [
      ...backends.tasks.slice(first),
      ...backends.tasks.slice(0, first),
    ].sort((a, b) => Number(a.standby ?? false) - Number(b.standby ?? false))) {
      const machine = world.machines.find((each) => each.id === nodeId);
      if (!machine || machine.proxy?.isDraining(id) || (needsProven && onProbation)) continue;
      const answer = answerOf(machine.engine, id, world.random);
      const isAnswered = answer?.outcome === Outcome.OUTCOME_ANSWERED;
      const isGood = isAnswered && answer.status < 500;
      machine.proxy?.count(this.#serviceId, id, !isGood);
      if (isGood || (isAnswered && !onProbation)) return isGood;
      needsProven ||= isAnswered;
    }
    return false;
  }
}
