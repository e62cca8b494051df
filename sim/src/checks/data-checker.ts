import type { StoreView } from "@creel/manager";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { dataMounts, sharedData } from "@creel/shared/mount-kinds";
import type { Machine } from "../machine.ts";

/**
 * Checks that a container runs only while its task does, and that a database never runs twice or without its data. In the
 * simulation, each volume belongs to one service with at most one replica.
 */
export class DataChecker {
  readonly #machines: Machine[];
  readonly #fail: (what: string) => void;
  /** The machine on which a container has first run with the volume. */
  readonly #homes = new Map<string, Machine>();

  constructor(machines: Machine[], fail: (what: string) => void) {
    this.#machines = machines;
    this.#fail = fail;
  }

  /** Called before the container starts. */
  onStart(machine: Machine, { name, spec }: Container): void {
    for (const mount of dataMounts(spec?.mounts).filter(({ type }) => type === "volume")) {
      const volume = mount.source;
      const home = this.#homes.get(volume) ?? machine;
      this.#homes.set(volume, home);
      if (home !== machine)
        this.#fail(`${name} starts on ${machine.name}, but the data of volume ${volume} is on ${home.name}`);
      for (const other of machine.engine.containers.values())
        if (other.state?.status === "running" && sharedData([mount], other.spec?.mounts).length > 0)
          this.#fail(`${name} starts on ${machine.name} while ${other.name} has volume ${volume}`);
    }
  }

  /** Checks that no container runs after its node has reported a terminal state for its task. */
  check(view: StoreView): void {
    for (const machine of this.#machines) {
      for (const id of machine.engine.running()) {
        const state = view.record(id)?.state ?? TaskState.TASK_STATE_NEW;
        if (state > TaskState.TASK_STATE_RUNNING && state !== TaskState.TASK_STATE_ORPHANED)
          this.#fail(`task ${id} has ended, but its container runs on ${machine.name}`);
      }
    }
  }
}
