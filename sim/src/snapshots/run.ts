// A database with backups and a standby copy, on machines whose disks are snapshotted, rewound, cloned and replaced.
import { messageOf } from "@creel/shared";
import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { OPERATIONS, REWINDS } from "@creel/shared/kinds/backups";
import type { Machine } from "../machine.ts";
import type { Size, World } from "../world.ts";
import { type DataDisk, emptyDisk } from "./data-disk.ts";
import { DataSteps } from "./data-steps.ts";
import { WriteChecker } from "./write-checker.ts";

const VOLUME = "db";
const WRITE_MS = 2_000;
const CALL_MS = 120_000;

/** A single server, a single manager with workers, or three managers. */
export function snapshotSizeOf(seed: number): Size {
  return [
    { managers: 1, workers: 0 },
    { managers: 1, workers: 2 },
    { managers: 3, workers: 0 },
  ][seed % 3]!;
}

interface Snapshot {
  data: DataDisk;
  volumes: Map<string, number>;
  raft: Machine["disk"]["native"];
}

/** The cluster, its disks and an operator. */
export class SnapshotWorkload {
  readonly steps: DataSteps;
  readonly checker: WriteChecker;
  readonly #world: World;
  readonly #snapshots = new Map<Machine, Snapshot[]>();
  #writes = 0;

  /** Call before `world.setUp()`. */
  constructor(world: World) {
    this.#world = world;
    this.steps = new DataSteps(world);
    this.checker = new WriteChecker(world, this.steps);
  }

  async start(labels: Record<string, string> = { "creel.standby": "10s" }): Promise<void> {
    const world = this.#world;
    await world.setUp();
    const spec = ServiceSpec.fromPartial({
      name: "db",
      labels: world.machines.length > 1 ? labels : {},
      task: { container: { image: "db:1", mounts: [{ type: "volume", source: VOLUME, target: "/data" }] } },
      mode: { $case: "replicated", value: { replicas: 1 } },
    });
    await this.command("create", (leader) =>
      leader.control({ kind: { $case: "createService", value: { spec } } }),
    );
    await this.command("backup init", ({ features }) =>
      features.backups.init({ Repository: "/backups", Password: "secret", Keep: { Last: 2 } }),
    );
    this.#write();
    await world.advance(20_000);
  }

  /** The machine on which the database runs. */
  get writer(): Machine | undefined {
    return this.#world.machines.find(({ engine }) =>
      engine.containers
        .values()
        .some(
          ({ state, spec }) =>
            state.status === "running" && spec.mounts.some(({ source }) => source === VOLUME),
        ),
    );
  }

  /** The writes of the running database. */
  get live(): number[] {
    const { writer } = this;
    return writer?.engine.volumes.has(VOLUME) ? this.steps.volume(writer, VOLUME).writes : [];
  }

  /** The node with older data. Data of unknown origin is only a risk. */
  get #rewoundNodeId(): string | undefined {
    const rewinds = this.#world.view()?.list(REWINDS) ?? [];
    return rewinds.find(({ id, nodeId }) => id.startsWith(`${nodeId} `))?.nodeId;
  }

  get hasRewind(): boolean {
    return this.#rewoundNodeId !== undefined;
  }

  #write(): void {
    const { writer } = this;
    if (writer?.engine.volumes.has(VOLUME)) {
      const data = this.steps.volume(writer, VOLUME);
      data.writes.push(++this.#writes);
      data.lineage.isFinal = false;
    }
    this.#world.time.after(WRITE_MS, () => this.#write());
  }

  /** Runs an operator's command, and waits for its operations. Returns whether it was accepted. */
  async command(
    name: string,
    run: (leader: NonNullable<ReturnType<World["leader"]>>) => Promise<unknown>,
  ): Promise<boolean> {
    const world = this.#world;
    await world.advance(CALL_MS, () => world.leader() !== undefined);
    const leader = world.leader();
    if (!leader) return false;
    world.trace.log("FAULT", `the operator runs ${name}`);
    const refused = (error: unknown): boolean => {
      world.trace.log("FAULT", `refused: ${messageOf(error)}`);
      return false;
    };
    const isAccepted = await world.waitFor(
      run(leader).then(() => true, refused),
      CALL_MS,
    );
    await world.advance(CALL_MS, () => this.#isIdle());
    return isAccepted ?? false;
  }

  #isIdle(): boolean {
    return (
      this.#world
        .view()
        ?.list(OPERATIONS)
        .every(({ phase }) => phase >= Phase.PHASE_SUCCEEDED) ?? false
    );
  }

  snapshot(machine: Machine): void {
    const data = structuredClone(this.steps.diskOf(machine));
    const snapshot = { data, volumes: new Map(machine.engine.volumes), raft: machine.disk.native.crash(0) };
    this.#snapshots.getOrInsert(machine, []).push(snapshot);
    this.#world.trace.log("FAULT", `a snapshot of ${machine.name}`);
  }

  /** Restores the machine from a snapshot: its data, and with `withRaft` also its Raft log. */
  async rewind(machine: Machine, withRaft: boolean): Promise<void> {
    const world = this.#world;
    const snapshot = world.pick(this.#snapshots.get(machine) ?? []);
    if (!snapshot) return;
    await this.#restart(machine, `returns to a snapshot${withRaft ? ", with its Raft log" : ""}`, () => {
      this.#setData(machine, snapshot.data, snapshot.volumes);
      if (!withRaft) return;
      [machine.disk.native, machine.isRestored] = [snapshot.raft.crash(0), true];
      if (world.managers().length === 0) world.logChecker.forget();
    });
    world.coverage.record("rewinds");
  }

  /** Copies the database's volume from a snapshot to another machine. */
  clone(from: Machine, to: Machine): void {
    const data = this.#snapshots.get(from)?.at(-1)?.data.volumes.get(VOLUME);
    if (!data || to.engine.volumes.has(VOLUME)) return;
    to.engine.createVolume(VOLUME);
    this.steps.diskOf(to).volumes.set(VOLUME, structuredClone(data));
    this.#world.trace.log("FAULT", `${to.name} gets a clone of the volume`);
  }

  replaceDisk(machine: Machine): Promise<void> {
    return this.#restart(machine, "gets an empty disk", () => this.#setData(machine, emptyDisk(), new Map()));
  }

  cutPower(machine: Machine): Promise<void> {
    return this.#restart(machine, "has a power cut", () => {});
  }

  async #restart(machine: Machine, event: string, meanwhile: () => void): Promise<void> {
    this.#world.trace.log("FAULT", `${machine.name} ${event}`);
    machine.powerOff();
    meanwhile();
    await this.#world.advance(this.#world.randomInt(1_000, 20_000));
    machine.start();
  }

  #setData(machine: Machine, data: DataDisk, volumes: Map<string, number>): void {
    this.steps.disks.set(machine, structuredClone(data));
    machine.engine.volumes.clear();
    for (const [name, createdAt] of volumes) machine.engine.volumes.set(name, createdAt);
  }

  /** Runs one of the two commands that the reported problem suggests. */
  async settle(keepsOlder: boolean): Promise<boolean> {
    const nodeId = this.#rewoundNodeId ?? "";
    const known = this.#writes;
    const isDone = keepsOlder
      ? await this.command("volume adopt", ({ features }) => features.volumes.adopt(VOLUME, nodeId))
      : await this.command("restore --snapshot newer", ({ features }) =>
          features.backups.restore({ Volume: VOLUME, Snapshot: "newer" }),
        );
    if (isDone) this.chooseLiveData(Math.max(known, this.#writes));
    return isDone;
  }

  /** Records that the operator chose the live data, discarding all other writes up to `upTo`. */
  chooseLiveData(upTo = this.#writes): void {
    const live = new Set(this.live);
    this.checker.giveUp(Array.from({ length: upTo }, (_, i) => i + 1).filter((write) => !live.has(write)));
  }
}

/** Runs random events for `minutes`. In some seeds the only fault is a power cut, which must never look like a rewind. */
export async function rewindDisks(world: World, minutes: number): Promise<void> {
  const workload = new SnapshotWorkload(world);
  await workload.start();
  const isGentle = world.chance(0.2);
  for (const machine of world.machines) workload.snapshot(machine);
  const backUp = () => workload.command("backup run", ({ features }) => features.backups.run("backup", []));
  const end = world.time.now + minutes * 60_000;
  while (world.time.now < end && world.failure === undefined) {
    const machine = (world.chance(0.6) && workload.writer) || world.pick(world.machines);
    const gentle = [backUp, backUp, () => workload.snapshot(machine), () => workload.cutPower(machine)];
    const harsh = [
      () => workload.rewind(machine, true),
      () => workload.rewind(machine, world.chance(0.5)),
      () =>
        world.chance(0.5)
          ? workload.clone(machine, world.pick(world.machines))
          : workload.replaceDisk(machine),
      () => promote(workload),
    ];
    await world.pick<() => unknown>(isGentle ? gentle : [...gentle, ...harsh])();
    await world.advance(world.randomInt(0, 25_000));
    if (workload.hasRewind) world.coverage.record("rewinds that were reported");
    if (workload.hasRewind && isGentle) world.fail("a power cut is reported as a rewind");
    if (workload.hasRewind && world.chance(0.3)) await settle(world, workload);
    else if (!workload.writer && world.chance(0.5)) await restoreLost(workload);
  }
}

async function promote(workload: SnapshotWorkload): Promise<void> {
  if (await workload.command("failover promote", ({ features }) => features.failover.promote("db", false)))
    workload.chooseLiveData();
}

async function restoreLost(workload: SnapshotWorkload): Promise<void> {
  const request = { Volume: VOLUME, OnlyIfLost: true };
  if (await workload.command("restore --lost", ({ features }) => features.backups.restore(request)))
    workload.chooseLiveData();
}

async function settle(world: World, workload: SnapshotWorkload): Promise<void> {
  if (await workload.settle(world.chance(0.5))) world.coverage.record("rewinds that were settled");
}
