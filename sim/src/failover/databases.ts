import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { FAILOVERS, LEASES } from "@creel/shared/kinds/failover";
import { dataMounts } from "@creel/shared/mount-kinds";
import { whyNotConverged } from "../checks/convergence.ts";
import type { Machine } from "../machine.ts";
import { VolumeSteps } from "../volume-steps.ts";
import type { World } from "../world.ts";

/** Services with a volume named after them, a standby copy and failover. The second ignores its stop signal. */
const IMAGES: Record<string, string> = { db: "db:1", files: "slow:1" };
const SET_UP_MS = 120_000;

/**
 * Runs these services. Checks that none has two writers, loses writes despite a final copy, or reverts to data that
 * a failover has replaced.
 */
export class Databases {
  readonly steps: VolumeSteps;
  readonly #world: World;
  /** The newest content version that a writer has used, by volume. Each restore creates a newer one. */
  readonly #used = new Map<string, number>();
  /** The ids of the restores that have been checked. */
  readonly #checked = new Set<string>();
  /** How often a writer has started, by volume. */
  readonly #starts = new Map<string, number>();
  /** The volumes whose latest failover has kept all writes. */
  readonly lossless = new Set<string>();

  /** Call before `world.setUp()`. */
  constructor(world: World) {
    this.#world = world;
    this.steps = new VolumeSteps(world);
    // a running writer has later writes than any copy
    this.steps.stampOf = (volume) => (this.writerOf(volume) ? 0 : (this.#starts.get(volume) ?? 0));
    for (const machine of world.machines)
      machine.engine.onStart = ({ spec }) => {
        for (const { source } of dataMounts(spec.mounts)) this.#checkStart(machine, source);
      };
  }

  async create(maxLoss: string): Promise<void> {
    const world = this.#world;
    for (const [name, image] of Object.entries(IMAGES)) {
      const spec = ServiceSpec.fromPartial({
        name,
        labels: { "creel.standby": "20s", "creel.failover": maxLoss },
        task: { container: { image, mounts: [{ type: "volume", source: name, target: "/data" }] } },
        mode: { $case: "replicated", value: { replicas: 1 } },
      });
      await world.waitFor(
        Promise.resolve(world.leader()?.control({ kind: { $case: "createService", value: { spec } } })),
        SET_UP_MS,
      );
    }
    await this.awaitProtection(SET_UP_MS);
  }

  /** Fails the simulation unless all services are running and ready for failover within `ms`. */
  async awaitProtection(ms: number): Promise<void> {
    const world = this.#world;
    for (const end = world.time.now + ms; world.failure === undefined; await world.advance(2_000)) {
      const reason = whyNotConverged(world) ?? (await this.#whyUnprotected());
      if (reason === undefined) return;
      if (world.time.now > end) world.fail(`not protected after ${ms / 1000} s: ${reason}`);
    }
  }

  /** The machine on which a container writes to the volume. */
  writerOf(volume: string): Machine | undefined {
    return this.#world.machines.find(({ engine }) =>
      engine.containers
        .values()
        .some(
          ({ state, spec }) =>
            state.status === "running" && spec.mounts.some(({ source }) => source === volume),
        ),
    );
  }

  async #whyUnprotected(): Promise<string | undefined> {
    const listing = this.#world
      .leader()
      ?.features.failover.list()
      .catch(() => []);
    const listed = (listing && (await this.#world.waitFor(listing, 20_000))) ?? [];
    return listed.filter(({ State }) => State === "ready").length === Object.keys(IMAGES).length
      ? undefined
      : JSON.stringify(listed);
  }

  #checkStart({ name }: Machine, volume: string): void {
    const [world, other] = [this.#world, this.writerOf(volume)];
    if (other) world.fail(`a second writer of ${volume} starts on ${name}, while one runs on ${other.name}`);
    const [content, used] = [this.steps.contents.get(`${name}/${volume}`), this.#used.get(volume)];
    if (used === undefined) this.steps.contents.set(`${name}/${volume}`, 0);
    else if ((content ?? -1) < used) world.fail(`${volume} starts on ${name} with outdated or no data`);
    else if (content !== used) this.#checkFailover(name, volume, content ?? 0);
    this.#used.set(volume, content ?? 0);
    this.#starts.set(volume, (this.#starts.get(volume) ?? 0) + 1);
  }

  #checkFailover(machine: string, volume: string, content: number): void {
    const isLossless = this.steps.stamps.get(content) === this.#starts.get(volume);
    this.lossless[isLossless ? "add" : "delete"](volume);
    this.#world.trace.log(
      "CHECK",
      `${volume} has failed over to ${machine}${isLossless ? " without loss" : ""}`,
    );
    // several restores can happen in a row without a writer in between
    const restores = (this.#world.view()?.of(OPERATIONS).list() ?? []).filter(
      ({ id, volumes: [first] }) =>
        first?.name === volume && first.toCreatedAt !== 0 && !this.#checked.has(id),
    );
    for (const { id } of restores) this.#checked.add(id);
    if (isLossless) this.#world.coverage.record("failovers without loss");
    if (restores.some((restore) => !restore.lastCopy && this.#isAutomatic(restore.id)))
      this.#world.coverage.record("automatic failovers from a lost node");
    const isPromised =
      restores.length > 0 &&
      restores.every(({ lastCopy, volumes }) => lastCopy && !volumes[0]?.points?.shortfall);
    if (isPromised && !isLossless) this.#world.fail(`${volume} has lost writes in spite of a last copy`);
  }

  /** A manual promotion has no lease, and leaves no failover record to acknowledge. */
  #isAutomatic(restoreId: string): boolean {
    const view = this.#world.view();
    if (!view) return false;
    return (
      view.of(FAILOVERS).get(restoreId) !== undefined ||
      view.list(LEASES).some(({ operationId }) => operationId === restoreId)
    );
  }
}
