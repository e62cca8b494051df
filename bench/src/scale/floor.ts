import { join } from "node:path";
import { systemClock } from "@creel/shared";
import type { ContainerSpec } from "@creel/shared/gen/engine/v1/container.ts";
import { connectEngine, TASK_LABEL, taskContainers } from "@creel/worker";
import type { Cleanup } from "../cleanup.ts";
import { timeOf } from "../measure.ts";
import type { Prober } from "./prober.ts";

/** Starts copies of a task's container by the engine's socket, without the managers and the worker. */
export class EngineAlone {
  readonly #engine: ReturnType<typeof taskContainers>;
  readonly #prober: Prober;

  constructor(execRoot: string, prober: Prober, cleanup: Cleanup) {
    const client = connectEngine(join(execRoot, "engine.sock"));
    cleanup.add("the engine's client", () => client.close());
    this.#engine = taskContainers(client, systemClock);
    this.#prober = prober;
  }

  /** Seconds until `count` copies of the container answer. */
  async startCopies(containerId: string, count: number): Promise<number> {
    const { spec } = await this.#engine.inspectContainer(containerId);
    const ids: string[] = [];
    const start = async (number: number): Promise<void> => {
      const copy = copyOf(spec, number);
      const { id, started } = await this.#engine.createContainer(`floor.${number}`, copy, undefined, {
        listenTimeoutMs: 100,
      });
      ids.push(id);
      await started?.();
      await this.#prober.answered(`${copy.networks[0]?.address}:8080`);
    };
    const took = await timeOf(() => Promise.all(Array.from({ length: count }, (_, number) => start(number))));
    await Promise.all(ids.map((id) => this.#engine.removeContainer(id)));
    return took / 1000;
  }
}

/** The managers allocate addresses from the subnet's beginning, so the copies take those at its end. */
function copyOf(spec: ContainerSpec, number: number): ContainerSpec {
  return {
    ...spec,
    labels: { [TASK_LABEL]: `floor-${number}` },
    networks: spec.networks.map((network) => ({
      ...network,
      address: network.address.replace(/\d+\.\d+$/, `255.${number + 1}`),
    })),
  };
}
